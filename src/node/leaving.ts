import type { ReadyCheck } from '../engine/views.js';

/** Makes load balancers leave a process that was told to stop. */
export const LEAVING: ReadyCheck = {
  name: 'process',
  ok: false,
  code: 'draining',
  detail: 'this process will stop soon',
};
