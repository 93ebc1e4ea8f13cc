// Byte streams between nodes, multiplexed over their peer links like the channels of an SSH connection.
//
// A link keeps messages in order, but can drop them. Nothing is retransmitted. Instead, each side numbers its messages, and the
// receiver ends the tunnel at the first gap, so a tunnel delivers a prefix of what was written. It also ends when its link does.
//
// For flow control, every message says how many bytes its sender has read, and a writer pauses when it's WINDOW_BYTES ahead of
// that. An empty message, called a probe, opens a tunnel, acknowledges bytes, or reveals that the message before it was lost.
import { Duplex } from 'node:stream';
import type { Millis, NodeId } from '../../core/ids.js';
import type { TunnelMessage } from '../messages.js';
import type { Clock, Timer, Transport } from '../ports.js';

const NO_GROUP = '';
const NOTHING = new Uint8Array(0);
/** How far a writer can be ahead of its reader. */
const WINDOW_BYTES = 256 * 1024;
const PIECE_BYTES = 64 * 1024;
/** Interval between probes. A lost message is only noticed when the next one arrives, so an idle tunnel could otherwise hang. */
const PROBE_MS: Millis = 5000;

type Send = (message: Omit<TunnelMessage, 'type' | 'id' | 'isReply'>) => void;

/**
 * One end of a tunnel. Ending either direction ends both. A broken tunnel emits no error, but simply ends, so the reader must be
 * able to tell from the data whether it's complete.
 */
export class Tunnel extends Duplex {
  readonly #send: Send;
  readonly #onEnded: () => void;
  #sentMessages = 0;
  #receivedMessages = 0;
  #sentBytes = 0;
  #receivedBytes = 0;
  /** How many of the sent bytes the peer has acknowledged. */
  #sentBytesAcked = 0;
  /** How many of the received bytes this side has acknowledged. */
  #receivedBytesAcked = 0;
  #pendingWrite: { bytes: Uint8Array; readonly done: () => void } | null = null;
  #hasEnded = false;

  constructor(send: Send, ended: () => void) {
    super({ allowHalfOpen: false });
    this.#send = send;
    this.#onEnded = ended;
  }

  received({ number, read, bytes, isLast }: TunnelMessage): void {
    if (number !== this.#receivedMessages++) {
      this.terminate();
      return;
    }
    this.#sentBytesAcked = read;
    this.#receivedBytes += bytes.length;
    if (bytes.length > 0) this.push(bytes);
    if (isLast) this.terminate(false);
    else this.#writeMore();
  }

  /** Ends the tunnel. Bytes that have already arrived can still be read, and pending writes are discarded. */
  terminate(tellsPeer = true): void {
    if (this.#hasEnded) return;
    if (tellsPeer) this.#post(NOTHING, true);
    this.#hasEnded = true;
    this.#onEnded();
    this.push(null);
    this.#writeMore();
  }

  probe(): void {
    this.#post(NOTHING, false);
  }

  /** Mirrors `net.Socket.destroySoon`, so that a tunnel can be used as the socket of an HTTP connection. */
  destroySoon(): void {
    this.end();
  }

  /** Called when the reader wants more data. Acknowledges half a window at a time, which saves messages. */
  override _read(): void {
    if (this.#receivedBytes - this.#receivedBytesAcked < WINDOW_BYTES / 2) return;
    this.#receivedBytesAcked = this.#receivedBytes;
    this.probe();
  }

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.#pendingWrite = { bytes, done };
    this.#writeMore();
  }

  override _final(done: () => void): void {
    done();
    this.destroy();
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.terminate();
    done();
  }

  #writeMore(): void {
    const writing = this.#pendingWrite;
    if (writing === null) return;
    while (writing.bytes.length > 0 && !this.#hasEnded) {
      if (this.#sentBytes - this.#sentBytesAcked >= WINDOW_BYTES) return;
      const piece = writing.bytes.subarray(0, PIECE_BYTES);
      writing.bytes = writing.bytes.subarray(piece.length);
      this.#sentBytes += piece.length;
      this.#post(piece, false);
    }
    this.#pendingWrite = null;
    writing.done();
  }

  #post(bytes: Uint8Array, isLast: boolean): void {
    if (!this.#hasEnded) this.#send({ number: this.#sentMessages++, read: this.#receivedBytesAcked, bytes, isLast });
  }
}

/** The tunnels of one link, by id. Each side numbers the tunnels that it opens, so the two directions need separate maps. */
interface Link {
  readonly opened: Map<number, Tunnel>;
  readonly accepted: Map<number, Tunnel>;
  lastOpened: number;
  lastAccepted: number;
}

export class Tunnels {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #accept: (tunnel: Tunnel) => void;
  readonly #links = new Map<NodeId, Link>();
  #probeTimer: Timer | null = null;
  #isFlushScheduled = false;

  constructor(transport: Transport, clock: Clock, accept: (tunnel: Tunnel) => void) {
    this.#transport = transport;
    this.#clock = clock;
    this.#accept = accept;
  }

  /** Returns null if there is no link to the node. */
  open(to: NodeId): Tunnel | null {
    const link = this.#links.get(to);
    if (link === undefined) return null;
    const tunnel = this.#create(to, ++link.lastOpened, false, link.opened);
    tunnel.probe();
    return tunnel;
  }

  received(from: NodeId, message: TunnelMessage): void {
    const link = this.#links.get(from);
    if (link === undefined) return;
    const { id, isReply, number, isLast } = message;
    if (!isReply && number === 0 && id > link.lastAccepted) {
      link.lastAccepted = id;
      this.#accept(this.#create(from, id, true, link.accepted));
    }
    const tunnel = (isReply ? link.opened : link.accepted).get(id);
    if (tunnel !== undefined) tunnel.received(message);
    // The tunnel has ended here, or its first message was lost. Tell the peer to end it, too, like a TCP reset.
    else if (!isLast) this.#send(from, { ...message, isReply: !isReply, read: 0, bytes: NOTHING, isLast: true });
  }

  connected(peer: NodeId): void {
    this.disconnected(peer);
    this.#links.set(peer, { opened: new Map(), accepted: new Map(), lastOpened: 0, lastAccepted: 0 });
  }

  disconnected(peer: NodeId): void {
    const link = this.#links.get(peer);
    this.#links.delete(peer);
    for (const tunnel of link === undefined ? [] : tunnelsOf(link)) tunnel.terminate(false);
  }

  close(): void {
    for (const peer of [...this.#links.keys()]) this.disconnected(peer);
    this.#probeTimer?.cancel();
  }

  #create(peer: NodeId, id: number, isReply: boolean, all: Map<number, Tunnel>): Tunnel {
    const tunnel = new Tunnel(
      (message) => this.#send(peer, { type: 'tunnel', id, isReply, ...message }),
      () => all.delete(id),
    );
    all.set(id, tunnel);
    this.#probeTimer ??= this.#clock.after(PROBE_MS, () => this.#probe());
    return tunnel;
  }

  #probe(): void {
    const all = [...this.#links.values()].flatMap(tunnelsOf);
    for (const tunnel of all) tunnel.probe();
    this.#probeTimer = all.length === 0 ? null : this.#clock.after(PROBE_MS, () => this.#probe());
  }

  #send(to: NodeId, message: TunnelMessage): void {
    this.#transport.send(to, NO_GROUP, message);
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#clock.defer(() => {
      this.#isFlushScheduled = false;
      this.#transport.flush();
    });
  }
}

function tunnelsOf({ opened, accepted }: Link): readonly Tunnel[] {
  return [...opened.values(), ...accepted.values()];
}
