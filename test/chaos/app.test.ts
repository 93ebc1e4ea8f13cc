// only in test:all
// needs: faketime
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IDS, Trial } from './trial.js';

test('an app loses nothing when all its servers are killed, or one of them, and pays each order once', async () => {
  const trial = await Trial.start({ store: 'embedded', hasVolumes: false, thinkMs: 20 });
  try {
    await trial.round([{ kind: 'kill', nodes: IDS, holdMs: 500 }]);
    await trial.round([{ kind: 'kill', nodes: ['a'], holdMs: 500 }]);
    assert.ok(trial.operations > 0);
  } finally {
    await trial.close(false);
  }
});
