// The rules of operations/index.ts hold for a new cluster. It has no story of its own, so it's the quickest way to many operations.
import type { Workload } from '../scene.js';

export const operations: Workload = Object.assign(() => Promise.resolve(), { busyMs: 0 });
