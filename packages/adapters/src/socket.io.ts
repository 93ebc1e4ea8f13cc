// Lets the Socket.IO servers of an app reach each other's clients. As with the adapter for Redis Pub/Sub, a client that was
// away does not get what it has missed.
import { performance } from 'node:perf_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import { decode, encode } from 'notepack.io';
import {
  type ClusterAdapterOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
} from 'socket.io-adapter';
import { type NodeOption, partsOf } from './node.js';

/** Within this time, the other servers answer one that is new, or that may have missed messages. */
const INTRODUCTION_MS = 1000;
/** Sender of messages that are not from one of the servers. */
const EMITTER = 'emitter';

export interface AdapterOptions extends ClusterAdapterOptions, NodeOption {
  /** Socket.IO servers with the same key reach each other's clients. Default: the server's `path`. */
  readonly key?: string;
}

interface Namespace {
  readonly name: string;
  readonly server: { path(): string };
}

// biome-ignore lint/suspicious/noExplicitAny: as Socket.IO declares it.
export type CreateAdapter = (namespace: any) => ClusterAdapterWithHeartbeat;

/** Returns what makes the adapters of a server: `new Server(http, { adapter: createAdapter() })`. */
export function createAdapter({ node, ...options }: AdapterOptions = {}): CreateAdapter {
  const parts = partsOf({ node });
  /** Socket.IO calls it with `new`. */
  function create(namespace: Namespace): ClusterAdapterWithHeartbeat {
    return new PaxmeshAdapter(namespace, options, parts);
  }
  return create;
}

class PaxmeshAdapter extends ClusterAdapterWithHeartbeat {
  readonly #channel: string;
  readonly #publish: ReturnType<typeof partsOf>['publish'];
  readonly #stop: () => void;
  #introducedAt = 0;
  /** Whether the others know that this server stops. Its last messages must not make them wait for its answers again. */
  #hasLeft = false;

  constructor(
    namespace: Namespace,
    { key = namespace.server.path(), ...options }: AdapterOptions,
    { publish, subscribe, cluster }: ReturnType<typeof partsOf>,
  ) {
    super(namespace, options);
    this.#channel = `$socket.io:${key}:${namespace.name}`;
    this.#publish = publish;
    // The others may not know this server, or it may not know them.
    const onLost = (): void => this.init();
    const stop = subscribe(this.#channel, (value) => this.#received(value as Uint8Array), { onLost });
    const forget = (cluster as unknown as Closing).beforeClose(async () => this.#leave());
    this.#stop = () => {
      stop();
      forget();
    };
  }

  #leave(): void {
    this.publish({ type: MessageType.ADAPTER_CLOSE });
    this.#hasLeft = true;
  }

  override init(): void {
    this.#hasLeft = false;
    this.#introducedAt = performance.now() + INTRODUCTION_MS;
    const since = Date.now();
    const { name: nsp } = this.nsp;
    setTimeout(() => {
      const { nodesMap } = this as unknown as { readonly nodesMap: ReadonlyMap<string, number> };
      for (const [uid, seenAt] of nodesMap)
        if (seenAt < since) this.onMessage({ type: MessageType.ADAPTER_CLOSE, uid, nsp });
    }, INTRODUCTION_MS).unref();
    super.init();
    // A script that only sends something ends when its node is closed.
    const { cleanupTimer, heartbeatTimer } = this as unknown as Record<string, NodeJS.Timeout | undefined>;
    for (const timer of [cleanupTimer, heartbeatTimer]) timer?.unref();
  }

  /** Socket.IO waits for as many answers. A new server knows no others yet, and would not even ask them. */
  override async serverCount(): Promise<number> {
    const waitMs = this.#introducedAt - performance.now();
    if (waitMs > 0) await pause(waitMs);
    return super.serverCount();
  }

  override async serverSideEmit(packet: unknown[]): Promise<void> {
    if (typeof packet.at(-1) === 'function') await this.serverCount();
    await super.serverSideEmit(packet);
  }

  #received({ buffer, byteOffset, length }: Uint8Array): void {
    const { message, response, to, by } = decode(Buffer.from(buffer, byteOffset, length)) as Sent;
    if (by === this.uid) return;
    if (message !== undefined) this.onMessage(message);
    else if (response !== undefined && to === this.uid) this.onResponse(response);
  }

  override async doPublish(message: ClusterMessage): Promise<string> {
    this.#send({ message: this.#hasLeft ? { ...message, uid: EMITTER } : message, by: this.uid });
    return '';
  }

  override async doPublishResponse(to: string, response: ClusterResponse): Promise<void> {
    this.#send({ response, to });
  }

  /** Socket.IO hides errors of its adapters. */
  #send(sent: Sent): void {
    try {
      this.#publish(this.#channel, encode(sent));
    } catch (error) {
      // biome-ignore lint/suspicious/noConsole: the clients of other servers would get nothing, without a reason.
      console.error('a Socket.IO packet did not reach the other servers:', error);
      throw error;
    }
  }

  override close(): void {
    super.close();
    this.#stop();
  }
}

interface Closing {
  beforeClose(task: () => Promise<void>): () => void;
}

interface Sent {
  readonly message?: ClusterMessage;
  readonly by?: string;
  readonly response?: ClusterResponse;
  readonly to?: string;
}
