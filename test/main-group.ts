// Prepares the group `main` of a single node over HTTP.
import assert from 'node:assert/strict';
import type { GroupStatus } from '../src/engine/views.js';
import { KEEP_BYTES_MIN } from '../src/state/system/settings.js';
import { eventually } from './cluster/node-process.js';

/** Returns the text of the response. Fails the test unless the request succeeds. */
export async function send(url: string, method: string, path: string, body?: unknown): Promise<string> {
  const json =
    body === undefined ? {} : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`${url}/v1/groups/main${path}`, { method, ...json });
  const text = await response.text();
  assert.ok(response.ok, text);
  return text;
}

/** Writes until the log is trimmed past all earlier values. With `keepStreams`, those of streams were moved by then. */
export async function exceedRetention(url: string, { keepStreams }: { readonly keepStreams: boolean }): Promise<void> {
  const status = async () => JSON.parse(await send(url, 'GET', '')) as GroupStatus;
  await send(url, 'PATCH', '/retention', { keepBytes: KEEP_BYTES_MIN, keepStreams });
  const { lastChosen } = await status();
  await eventually('the log exceeds its retention', async () => {
    await send(url, 'POST', '/proposals', 'x'.repeat(KEEP_BYTES_MIN));
    await send(url, 'POST', '/checkpoints');
    return (await status()).firstKept > lastChosen;
  });
}
