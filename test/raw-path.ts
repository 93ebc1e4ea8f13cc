// Sends a path exactly as it's spelled, which `fetch` and `ws` don't.
import { get, type OutgoingHttpHeaders } from 'node:http';
import { text } from 'node:stream/consumers';

export const UPGRADE = {
  connection: 'upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': Buffer.alloc(16).toString('base64'),
};

/** Resolves with the status and the body. An upgraded connection is closed. */
export function answerTo(url: string, path: string, headers: OutgoingHttpHeaders = {}): Promise<[number, string]> {
  return new Promise((resolve, reject) => {
    get(url, { path, headers, agent: false })
      .on('response', (answer) => text(answer).then((body) => resolve([answer.statusCode ?? 0, body]), reject))
      .on('upgrade', (_answer, socket) => {
        socket.destroy();
        resolve([101, '']);
      })
      .on('error', reject);
  });
}
