// A stream is deleted while a backup is being downloaded. The backup must still have all its values, and may only fail if the disks are
// nearly full. The servers trim the stream when the download has ended, even if the client has given up or stalled.
import { pause } from '../../cluster/node-process.js';
import { marksIn, trimLog } from '../kept-values.js';
import { KEEP_BYTES } from '../moved-events.js';
import { withOwnFaults } from '../operator.js';

/** Together, the values exceed what the connections can buffer. */
const VALUES = 20;
const VALUE_BYTES = 200_000;
/** Long enough for a server to notice that its disk is nearly full, and to trim. */
const TRIM_MS = 5000;
/** Longer than the timeout of a simulated connection. */
const STALLED_MS = 100_000;
const PATH = '/groups/acme';

export const downloads = withOwnFaults(async (operator) => {
  const { scene, servers } = operator;
  // The backup comes from a, so it has to fetch the group from another server in the second case.
  const members = [...operator.pick(['abc', 'bc'])];
  await operator.insist('a POST /groups', { name: 'acme', members }, 409);
  // These hold the log, so the servers can only trim the stream after moving them again.
  const events = await trimLog(operator, 'acme', members);
  for (let count = 0; count < VALUES; count++) {
    // The mark is repeated, because the end of a chunk may divide it.
    await operator.insist(`b POST ${PATH}/streams/orders`, [`kept-${count};`.repeat(2).padEnd(VALUE_BYTES, 'v')]);
  }
  const { instanceId } = JSON.parse((await operator.attempt(`b POST ${PATH}/proposals`, {})).text);

  const client = new AbortController();
  const response = await servers.send('a GET /backup', undefined, undefined, client.signal);
  scene.check(response.ok, `the backup is refused with ${response.status}`);
  await operator.insist(`b DELETE ${PATH}/streams/orders`);
  for (let bytes = 0; bytes < 2 * KEEP_BYTES; bytes += VALUE_BYTES)
    await operator.insist(`b POST ${PATH}/proposals`, ['f'.repeat(VALUE_BYTES)]);
  for (const id of members) await operator.insist(`${id} POST ${PATH}/checkpoints`, {});
  const isShort = operator.oneIn(3);
  if (isShort) for (const id of members) operator.fillDisk(id);
  await pause(TRIM_MS);

  const ending = isShort ? 'reads the rest' : operator.pick(['reads the rest', 'reads the rest', 'gives up', 'stalls']);
  operator.tell(`the client ${ending}`);
  if (ending === 'gives up') client.abort();
  else if (ending === 'stalls') await pause(STALLED_MS);
  else {
    const saved = await response.text().then(marksIn, () => null);
    scene.check(
      saved !== null || isShort,
      'a backup holds the log: the download failed, although the disks have space',
    );
    const count = saved?.size ?? VALUES;
    scene.check(count === VALUES, `a complete backup has all values: this one has ${count} of ${VALUES}`);
  }
  operator.relieve();
  for (const id of members) {
    const isTrimmed = async () => (await operator.attempt(`${id} GET ${PATH}/instances/${instanceId}`)).status === 410;
    await operator.until(`${id} trims the stream after the backup`, isTrimmed);
  }
  client.abort();
  await events.verifyOn(members);
});
