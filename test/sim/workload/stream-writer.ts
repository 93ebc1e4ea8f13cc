// Draws the commands for streams. Most values die young, and those of one stream stay, so pages have to be moved again and again.
import type { Random } from '../../../src/core/random.js';
import type { StreamOrder, StreamsModel } from '../checkers/streams-model.js';

/** Readers select them by the first letter. */
export const STREAMS = ['a-old', 'a-cut', 'a-short', 'b-cut', 'b-short', 'b-rare'];
const PADDING_MAX = 300;

/** `number` makes each value unique. */
export function drawStreamOrder(random: Random, model: StreamsModel, number: number): StreamOrder {
  const dice = random.next();
  const stream = STREAMS[dice < 0.1 ? 0 : dice < 0.15 ? 5 : 1 + random.below(4)] as string;
  const values = model.valuesOf(stream);
  const kind = random.next();
  if (kind < (stream === 'a-old' ? 0.02 : stream.endsWith('-cut') ? 0.05 : 0.2)) return { op: 'delete', stream };
  if (kind < 0.3 && stream.endsWith('-cut')) {
    const before = Math.max(1, values.length + 2 - random.below(6));
    return {
      op: 'truncate',
      stream,
      before,
      instance: random.below(2) === 0 ? 0 : (values[before - 1]?.instance ?? 0),
    };
  }
  return {
    op: 'append',
    stream,
    value: `${number}${'.'.repeat(Math.floor(random.next() ** 2 * PADDING_MAX))}`,
    ...(random.next() < 0.2 && { metadata: { trace: String(number) } }),
    ...(stream.endsWith('-short') && random.next() < 0.5 && { ttlMs: Math.ceil(random.between(10, 300)) }),
  };
}
