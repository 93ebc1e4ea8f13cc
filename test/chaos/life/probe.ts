// Is preloaded into a server, and appends the memory that survives a garbage collection to PROBE_FILE on SIGUSR2.
import { appendFileSync } from 'node:fs';
import { liveMemory } from '../../live-memory.js';

process.on('SIGUSR2', () => appendFileSync(process.env['PROBE_FILE'] ?? '', `${JSON.stringify(liveMemory())}\n`));
