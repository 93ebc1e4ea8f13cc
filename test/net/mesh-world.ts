// Meshes over real sockets on loopback, and a peer that can be made to misbehave.
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket, WebSocketServer } from 'ws';
import type { TraceEvent, TransportListener } from '../../src/engine/ports.js';
import { FrameDecoder, FrameEncoder, type FrameEntry } from '../../src/net/codec/frame.js';
import { Handshake, type HandshakeSelf, type Session, stretchSecret } from '../../src/net/handshake.js';
import { BUFFER_BYTES } from '../../src/net/limits.js';
import { Mesh, type MeshOptions } from '../../src/net/mesh.js';
import { CAPABILITIES, Recorder, type TransportWorld } from '../../src/testing/conformance/transport.js';
import { freePort } from '../free-port.js';
import { until } from '../until.js';

export const FRAME_BYTES_MAX = 2 * 1024 * 1024;

const keys = new Map<string, Buffer>();

/** Stretches each secret once, because that's slow on purpose. */
export function keyOf(secret: string): Buffer {
  const key = keys.get(secret) ?? stretchSecret(secret);
  keys.set(secret, key);
  return key;
}

export class MeshNode {
  readonly transport: Mesh;
  readonly heard = new Recorder();
  readonly events: TraceEvent[] = [];
  readonly fatal: unknown[] = [];
  readonly store: string;
  readonly port: number;
  readonly #id: string;
  readonly #http: Server;

  private constructor(id: string, http: Server, changes: Partial<MeshOptions>) {
    this.#id = id;
    this.#http = http;
    this.store = `store-of-${id}`;
    this.port = (http.address() as AddressInfo).port;
    this.transport = new Mesh({
      id,
      store: this.store,
      url: '',
      secrets: [],
      gid: () => null,
      build: { version: '0.1.0', oldest: 1, newest: 1 },
      protocol: () => 1,
      frameBytesMax: FRAME_BYTES_MAX,
      bufferBytesMax: BUFFER_BYTES,
      trace: (event) => this.events.push(event),
      onFatal: (error) => this.fatal.push(error),
      ...changes,
    });
    const sockets = new WebSocketServer({ server: http, path: '/mesh', maxPayload: FRAME_BYTES_MAX });
    sockets.on('connection', (socket, request) => this.transport.accept(socket, request));
  }

  /** Listens on a free port unless one is given. No other process takes that port while the node is down. */
  static async start(id: string, changes: Partial<MeshOptions> = {}, port = 0): Promise<MeshNode> {
    const http = createServer();
    http.listen(port === 0 ? await freePort() : port, '127.0.0.1');
    await once(http, 'listening');
    return new MeshNode(id, http, changes);
  }

  get address(): { id: string; url: string } {
    return { id: this.#id, url: `http://127.0.0.1:${this.port}` };
  }

  listen(capabilities = CAPABILITIES, listener: TransportListener = this.heard): this {
    this.transport.listen(listener, { id: this.#id, store: this.store, capabilities });
    return this;
  }

  /** Closes the mesh and the server below it; the port is free afterwards. */
  async stop(): Promise<void> {
    await this.transport.close();
    if (!this.#http.listening) return;
    this.#http.close();
    this.#http.closeAllConnections();
    await once(this.#http, 'close');
  }
}

/** Nodes that keep their port from life to life. */
export function meshWorld(changes: Partial<MeshOptions> = {}): TransportWorld {
  const ports = new Map<string, number>();
  const nodes: MeshNode[] = [];
  return {
    async node(id) {
      for (const node of nodes) if (node.address.id === id) await node.stop();
      const node = await MeshNode.start(id, changes, ports.get(id) ?? 0);
      ports.set(id, node.port);
      nodes.push(node);
      return node;
    },
    until,
    deliverAll: () => sleep(100),
    async end() {
      await Promise.all(nodes.map((node) => node.stop()));
    },
  };
}

type RawSelf = Partial<Omit<HandshakeSelf, 'id' | 'secrets'>> & {
  readonly id: string;
  readonly secret?: string | null;
};

export interface RawOptions {
  /** The address that the peer connects from. */
  readonly localAddress?: string;
}

/** A peer that connects and whose every byte the test controls. */
export class RawPeer {
  readonly socket: WebSocket;
  readonly messages: Buffer[] = [];
  readonly sent: Buffer[] = [];
  closed: { code: number; reason: string } | null = null;
  session: Session | null = null;
  #encoder: FrameEncoder | null = null;
  #decoder: FrameDecoder | null = null;

  constructor(port: number, options: RawOptions = {}) {
    this.socket = new WebSocket(`ws://127.0.0.1:${port}/mesh`, { perMessageDeflate: false, ...options });
    this.socket.on('message', (data) => this.messages.push(data as Buffer));
    // Answers each heartbeat with one.
    this.socket.on('pong', () => this.socket.pong());
    this.socket.on('error', () => this.socket.terminate());
    this.socket.on('close', (code, reason) => {
      this.closed = { code, reason: reason.toString() };
    });
  }

  async open(): Promise<this> {
    if (this.socket.readyState !== this.socket.OPEN) await once(this.socket, 'open');
    return this;
  }

  /** Completes the handshake as the given node. */
  async shake({ secret = null, ...self }: RawSelf, expected: string): Promise<this> {
    const whole = {
      store: `store-of-${self.id}`,
      url: '',
      incarnation: 'raw',
      capabilities: CAPABILITIES,
      build: { version: '0.1.0', oldest: 1, newest: 1 },
      protocol: () => 1,
      gid: () => null,
      ...self,
      secrets: secret === null ? [] : [keyOf(secret)],
    };
    // After the slow `keyOf`, because the node limits the time of a handshake.
    await this.open();
    const handshake = new Handshake('initiator', whole, expected);
    this.post(handshake.open());
    for (let step = 0; this.session === null; step++) {
      await until('the next step of the handshake', () => this.messages.length > step || this.closed !== null);
      if (this.closed !== null) throw new Error(`closed ${this.closed.code} ${this.closed.reason}`);
      const { reply, session } = handshake.receive(this.messages[step] ?? Buffer.alloc(0));
      if (reply !== null) this.post(reply);
      this.session = session;
    }
    this.#encoder = new FrameEncoder(this.session.sendKey);
    this.#decoder = new FrameDecoder(this.session.receiveKey);
    this.messages.length = 0;
    return this;
  }

  frame(entries: readonly FrameEntry[]): Buffer {
    if (this.#encoder === null) throw new Error('shake first');
    for (const { group, message } of entries) this.#encoder.add(group, message, 2 ** 30);
    return this.#encoder.finish();
  }

  received(): FrameEntry[] {
    return this.messages.splice(0).flatMap((frame) => this.#decoder?.decode(frame) ?? []);
  }

  post(bytes: Buffer): void {
    this.sent.push(bytes);
    this.socket.send(bytes);
  }

  async closing(): Promise<{ code: number; reason: string }> {
    await until('the peer is closed', () => this.closed !== null);
    return this.closed ?? { code: 0, reason: '' };
  }
}
