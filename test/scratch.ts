import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Returns a new, empty directory. Don't remove it, because a node might still write to it. scripts/test/run.ts does that
 * after the process has ended.
 */
export function scratchDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'test-'));
}
