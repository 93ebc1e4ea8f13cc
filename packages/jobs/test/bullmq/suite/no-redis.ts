// Takes the place of `ioredis` in BullMQ's tests. They open a connection and pass it to each queue, which ignores it.
import { EventEmitter } from 'node:events';
import { Readable } from 'node:stream';

export default class NoRedis extends EventEmitter {
  readonly isCluster = false;
  readonly status = 'ready';
  readonly options = {};

  async connect(): Promise<void> {}

  disconnect(): void {}

  async quit(): Promise<string> {
    return 'OK';
  }

  duplicate(): NoRedis {
    return this;
  }

  scanStream(): Readable {
    return Readable.from([]);
  }
}
