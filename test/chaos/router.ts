// Forwards the IP packets between the machines of machines.ts, and delays or drops them. It does the work of netem, which many
// kernels lack, and has its own process so that the network keeps running while the checkers are busy.
import { read, writeSync } from 'node:fs';
import { promisify } from 'node:util';

/** What happens to the packets from one machine to another. */
export interface Link {
  readonly delayMs: number;
  /** Each packet takes up to this much longer, so packets overtake each other. */
  readonly jitterMs: number;
  /** Share of the packets that are dropped, from 0 to 1. */
  readonly loss: number;
  /** Larger packets are dropped. */
  readonly bytesMax: number;
}

/** Indexed by sender and receiver. */
export type Links = readonly (readonly Link[])[];

export interface Packets {
  readonly delivered: number;
  readonly dropped: number;
}

/** The TUN devices follow the standard streams and the channel to the parent. */
const FIRST_DEVICE = 4;
/** Offset of the last byte of the destination in an IPv4 header. It numbers the machines from 1. */
const DESTINATION = 19;

const packets = { delivered: 0, dropped: 0 };
let links: Links = [];

process.on('message', (message: Links | 'count') => {
  if (message === 'count') return void process.send?.(packets);
  if (links.length === 0) for (const from of message.keys()) void forwardFrom(from);
  links = message;
});
// A normal exit would wait for the threads that are blocked in `read`.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));

async function forwardFrom(from: number): Promise<never> {
  const buffer = Buffer.alloc(65_536);
  const readPacket = promisify(read);
  for (;;) {
    const { bytesRead } = await readPacket(FIRST_DEVICE + from, buffer, 0, buffer.length, null);
    const to = buffer.readUInt8(DESTINATION) - 1;
    const link = links[from]?.[to];
    const isIpv4 = buffer.readUInt8(0) >> 4 === 4;
    if (!isIpv4 || link === undefined) continue;
    if (bytesRead > link.bytesMax || Math.random() < link.loss) {
      packets.dropped++;
    } else {
      const packet = Buffer.from(buffer.subarray(0, bytesRead));
      setTimeout(deliver, link.delayMs + Math.random() * link.jitterMs, to, packet);
    }
  }
}

function deliver(to: number, packet: Buffer): void {
  writeSync(FIRST_DEVICE + to, packet);
  packets.delivered++;
}
