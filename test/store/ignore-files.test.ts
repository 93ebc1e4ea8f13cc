// needs: git
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { scratchDirectory } from '../scratch.js';

/** Opens a store twice, with a checkpoint, and returns the files that git would add. */
async function addedAfterUse(project: string, store: string): Promise<readonly string[]> {
  for (const _ of [1, 2]) {
    const opened = new SegmentStore(new FileDisk(join(project, store)));
    await opened.open();
    await opened.putBlock('main', 'first', 0, Buffer.from('state'));
    await opened.close();
  }
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: project, encoding: 'utf8' });
  git('init', '--quiet');
  return git('ls-files', '--others', '--exclude-per-directory=.gitignore').split('\n').slice(0, -1);
}

test('git takes nothing from the directory of a store', async () => {
  assert.deepEqual(await addedAfterUse(scratchDirectory(), 'data'), []);
});

test("a store neither hides nor changes the user's files in its directory", async () => {
  const project = scratchDirectory();
  const files = ['.gitignore', '.npmignore', 'app.js', 'checkpoints/model.1', 'novel.unfinished', 'reserve-seat.js'];
  for (const file of files) {
    mkdirSync(dirname(join(project, file)), { recursive: true });
    writeFileSync(join(project, file), 'mine');
  }
  assert.deepEqual(await addedAfterUse(project, '.'), files);
  for (const file of ['.gitignore', '.npmignore'])
    assert.match(readFileSync(join(project, file), 'utf8'), /^mine\n#[^#]*\.segment\n[^#]*$/);
});
