// Byte streams to other nodes, over the links between them, as SSH has channels. So they need no address, token or certificate
// of their own. A tunnel delivers a prefix of what was written, and ends with its link.
import { Duplex } from 'node:stream';
import type { Millis, NodeId } from '../../core/ids.js';
import type { TunnelMessage } from '../messages.js';
import type { Clock, Timer, Transport } from '../ports.js';

const NO_GROUP = '';
const NOTHING = new Uint8Array(0);
/** How far a writer can be ahead of its reader. */
const WINDOW_BYTES = 256 * 1024;
const PIECE_BYTES = 64 * 1024;
/** A lost message is only noticed at the next one, so each tunnel sends one this often. */
const PROBE_MS: Millis = 5000;

type Send = (message: Omit<TunnelMessage, 'type' | 'id' | 'isReply'>) => void;

/** Ending one direction ends both. It never emits an error, so the data must show whether it's complete. */
export class Tunnel extends Duplex {
  readonly #send: Send;
  readonly #ended: () => void;
  #sentMessages = 0;
  #receivedMessages = 0;
  #sentBytes = 0;
  #receivedBytes = 0;
  /** How much of it each side has reported as read. */
  #readThere = 0;
  #readHere = 0;
  #writing: { bytes: Uint8Array; readonly done: () => void } | null = null;
  #isOver = false;

  constructor(send: Send, ended: () => void) {
    super({ allowHalfOpen: false });
    this.#send = send;
    this.#ended = ended;
  }

  received({ number, read, bytes, isLast }: TunnelMessage): void {
    if (number !== this.#receivedMessages++) {
      this.cut();
      return;
    }
    this.#readThere = read;
    this.#receivedBytes += bytes.length;
    if (bytes.length > 0) this.push(bytes);
    if (isLast) this.cut(false);
    else this.#writeMore();
  }

  /** Ends the tunnel. What has arrived can still be read. */
  cut(tellsPeer = true): void {
    if (this.#isOver) return;
    if (tellsPeer) this.#post(NOTHING, true);
    this.#isOver = true;
    this.#ended();
    this.push(null);
    this.#writeMore();
  }

  probe(): void {
    this.#post(NOTHING, false);
  }

  /** As that of a socket. */
  destroySoon(): void {
    this.end();
  }

  override _read(): void {
    if (this.#receivedBytes - this.#readHere < WINDOW_BYTES / 2) return;
    this.#readHere = this.#receivedBytes;
    this.probe();
  }

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.#writing = { bytes, done };
    this.#writeMore();
  }

  override _final(done: () => void): void {
    done();
    this.destroy();
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.cut();
    done();
  }

  #writeMore(): void {
    const writing = this.#writing;
    if (writing === null) return;
    while (writing.bytes.length > 0 && !this.#isOver) {
      if (this.#sentBytes - this.#readThere >= WINDOW_BYTES) return;
      const piece = writing.bytes.subarray(0, PIECE_BYTES);
      writing.bytes = writing.bytes.subarray(piece.length);
      this.#sentBytes += piece.length;
      this.#post(piece, false);
    }
    this.#writing = null;
    writing.done();
  }

  #post(bytes: Uint8Array, isLast: boolean): void {
    if (!this.#isOver) this.#send({ number: this.#sentMessages++, read: this.#readHere, bytes, isLast });
  }
}

/** The tunnels of one link, by the numbers that their openers have given them. */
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
  #probing: Timer | null = null;
  #isSending = false;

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
    else if (!isLast) this.#send(from, { ...message, isReply: !isReply, read: 0, bytes: NOTHING, isLast: true });
  }

  connected(peer: NodeId): void {
    this.disconnected(peer);
    this.#links.set(peer, { opened: new Map(), accepted: new Map(), lastOpened: 0, lastAccepted: 0 });
  }

  disconnected(peer: NodeId): void {
    const link = this.#links.get(peer);
    this.#links.delete(peer);
    for (const tunnel of link === undefined ? [] : tunnelsOf(link)) tunnel.cut(false);
  }

  close(): void {
    for (const peer of [...this.#links.keys()]) this.disconnected(peer);
    this.#probing?.cancel();
  }

  #create(peer: NodeId, id: number, isReply: boolean, all: Map<number, Tunnel>): Tunnel {
    const tunnel = new Tunnel(
      (message) => this.#send(peer, { type: 'tunnel', id, isReply, ...message }),
      () => all.delete(id),
    );
    all.set(id, tunnel);
    this.#probing ??= this.#clock.after(PROBE_MS, () => this.#probe());
    return tunnel;
  }

  #probe(): void {
    const all = [...this.#links.values()].flatMap(tunnelsOf);
    for (const tunnel of all) tunnel.probe();
    this.#probing = all.length === 0 ? null : this.#clock.after(PROBE_MS, () => this.#probe());
  }

  #send(to: NodeId, message: TunnelMessage): void {
    this.#transport.send(to, NO_GROUP, message);
    if (this.#isSending) return;
    this.#isSending = true;
    this.#clock.defer(() => {
      this.#isSending = false;
      this.#transport.flush();
    });
  }
}

function tunnelsOf({ opened, accepted }: Link): readonly Tunnel[] {
  return [...opened.values(), ...accepted.values()];
}
