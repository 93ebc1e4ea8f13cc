// PAXMESH_MACHINES for real processes, which take every export for a machine.
import { machinesOf } from './deployed-app.js';

export default machinesOf(process.env['RELEASE'], process.env['VERSIONS']?.split(',').map(Number));
