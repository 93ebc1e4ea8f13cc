import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { eventsIn } from '../../packages/client/src/event-stream.js';

const EVENTS =
  ': comment\n\nid: 1\ndata: {"a":"é"}\n\ndata:tight\ndata\ndata:  spaced\n\ndatabase: no\n\ndata: unfinished\n';

for (const [name, end] of Object.entries({ LF: '\n', CRLF: '\r\n', CR: '\r' })) {
  test(`events are the same with ${name}, wherever the chunks end`, async () => {
    const bytes = Buffer.from(`\ufeff${EVENTS.replaceAll('\n', end)}`);
    for (let at = 0; at <= bytes.length; at++) {
      const found: string[] = [];
      const chunks = Readable.from([bytes.subarray(0, at), Buffer.alloc(0), bytes.subarray(at)]);
      for await (const data of eventsIn(chunks)) found.push(data);
      assert.deepEqual(found, ['{"a":"é"}', 'tight\n\n spaced'], `split at ${at}`);
    }
  });
}
