import assert from 'node:assert/strict';
import type { FastifyInstance } from 'fastify';

interface Frame {
  readonly type: string;
  readonly key?: string;
  readonly value?: unknown;
  readonly reason?: string;
  readonly id?: string;
}

/** Reads a watch of keys or of a machine, frame by frame. */
export class Watch {
  readonly #events: AsyncIterator<Buffer>;
  #text = '';
  lastId: string | undefined;

  private constructor(events: AsyncIterator<Buffer>) {
    this.#events = events;
  }

  static async open(app: FastifyInstance, path: string): Promise<Watch> {
    const answer = await app.inject({ url: `/v1/groups/main/${path}&watch=true`, payloadAsStream: true });
    assert.equal(answer.headers['content-type'], 'text/event-stream; charset=utf-8');
    return new Watch(answer.stream()[Symbol.asyncIterator]());
  }

  /** The next `count` frames, in short. */
  async take(count: number): Promise<unknown[]> {
    const frames: unknown[] = [];
    while (frames.length < count) frames.push(short(await this.#next()));
    return frames;
  }

  async close(): Promise<void> {
    await this.#events.return?.();
  }

  async #next(): Promise<Frame> {
    while (!this.#text.includes('\n\n')) this.#text += String((await this.#events.next()).value);
    const [event = ''] = this.#text.split('\n\n', 1);
    this.#text = this.#text.slice(event.length + 2);
    const [, id] = /^id: (.*)$/m.exec(event) ?? [];
    const [, data = ''] = /^data: (.*)$/m.exec(event) ?? [];
    const frame = JSON.parse(data) as Frame;
    assert.equal(frame.id, id, 'the id of the event is that of the frame');
    this.lastId = id ?? this.lastId;
    return frame;
  }
}

function short({ type, key, value, reason }: Frame): unknown {
  if (type === 'answer') return [type, value];
  return key === undefined ? type : [type, key, ...(type === 'put' ? [value] : [reason])];
}
