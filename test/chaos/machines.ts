// Gives each server a network namespace, with its own address and TCP stack. Packets between servers pass through router.ts, while
// clients reach each server over a direct link. Needs root on Linux, and iproute2.
import { type ChildProcess, execFileSync, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { watched } from '../children.js';
import type { Network, NodeAddress } from '../cluster/network.js';
import type { Link, Packets } from './router.js';

/** Jumbo frames, as in most data centers. */
const MTU = 9000;
const PORT = 7001;
/** Even without a fault, a round trip takes a few milliseconds and a packet is lost now and then. */
const HEALTHY: Link = { delayMs: 1, jitterMs: 0, loss: 0.001, bytesMax: MTU };

/** TUNSETIFF with IFF_TUN and IFF_NO_PI, which turns the standard input into a device that carries bare IP packets. */
const MAKE_DEVICE = `
  my $request = pack('Z16 s x22', $ARGV[0], 0x1001);
  defined(ioctl(STDIN, 0x400454ca, $request)) or die "$!";
`;

/** 198.18.0.0/16 is reserved for tests. Runs at the same time get different parts of it, unless their ids collide. */
const SUBNET = `198.18.${process.pid % 256}`;
export const CLIENTS = `${SUBNET}.254`;

interface Machine {
  readonly address: string;
  /** Keeps the namespace alive. It ends with this process, so not even SIGKILL leaves a namespace behind. */
  readonly holder: ChildProcess;
  /** This end of the link for clients. */
  readonly link: string;
  /** Descriptor of the TUN device. */
  readonly device: number;
}

export class Machines implements Network {
  /** Set by `close`. */
  packets: Packets = { delivered: 0, dropped: 0 };
  readonly #ids: readonly string[];
  readonly #machines: readonly Machine[];
  readonly #router: ChildProcess;
  readonly #faults = new Map<string, Partial<Link>>();

  private constructor(ids: readonly string[], machines: readonly Machine[]) {
    this.#ids = ids;
    this.#machines = machines;
    const devices = machines.map(({ device }) => device);
    this.#router = watched(
      fork(join(import.meta.dirname, 'router.js'), {
        stdio: ['ignore', 'inherit', 'inherit', 'ipc', ...devices],
        env: { UV_THREADPOOL_SIZE: String(devices.length + 1) },
      }),
    );
    for (const device of devices) closeSync(device);
    this.heal();
  }

  static async start(ids: readonly string[]): Promise<Machines> {
    const machines: Machine[] = [];
    for (const index of ids.keys()) machines.push(await startMachine(`${SUBNET}.${index + 1}`));
    return new Machines(ids, machines);
  }

  async allocate(id: string): Promise<NodeAddress> {
    const machine = this.#machines[this.#ids.indexOf(id)];
    if (machine === undefined) throw new RangeError(`no machine ${id}`);
    const listen = `${machine.address}:${PORT}`;
    return { listen, url: `http://${listen}`, wrapper: ['nsenter', ...entering(machine.holder)] };
  }

  stop(from: string, to: string): void {
    this.degrade(from, to, { loss: 1 });
  }

  /** Adds to earlier faults of the link, but never ends a cut. */
  degrade(from: string, to: string, fault: Partial<Link>): void {
    const before = this.#faults.get(`${from} ${to}`);
    if (before?.loss !== 1) this.#faults.set(`${from} ${to}`, { ...before, ...fault });
    this.#tellRouter();
  }

  heal(): void {
    this.#faults.clear();
    this.#tellRouter();
  }

  async close(): Promise<void> {
    this.#router.send('count');
    [this.packets] = await once(this.#router, 'message');
    this.#router.disconnect();
    await once(this.#router, 'exit');
    for (const { holder, link } of this.#machines) {
      // The kernel removes a namespace later, when the next cluster already needs its address.
      execFileSync('ip', ['link', 'delete', link]);
      holder.kill();
    }
  }

  #tellRouter(): void {
    const ids = this.#ids;
    this.#router.send(ids.map((from) => ids.map((to) => ({ ...HEALTHY, ...this.#faults.get(`${from} ${to}`) }))));
  }
}

async function startMachine(address: string): Promise<Machine> {
  const holder = watched(spawn('unshare', ['--net', 'sh', '-c', 'echo; exec cat']));
  const [answer] = await Promise.race([once(holder.stdout, 'data'), once(holder.stderr, 'data')]);
  if (String(answer) !== '\n') throw new Error(String(answer).trim());
  const [link, mesh] = [`pax${holder.pid}`, `mesh${holder.pid}`];
  const device = openSync('/dev/net/tun', 'r+');
  execFileSync('perl', ['-e', MAKE_DEVICE, mesh], { stdio: [device, 'ignore', 'pipe'] });
  const outside = [
    `link set ${mesh} netns ${holder.pid}`,
    `link add ${link} type veth peer name clients netns ${holder.pid}`,
    `address add ${CLIENTS} peer ${address} dev ${link}`,
    `link set ${link} up`,
  ];
  const inside = [
    `address add ${address} peer ${CLIENTS} dev clients`,
    `address add ${address}/24 dev ${mesh}`,
    `link set ${mesh} mtu ${MTU} up`,
    'link set clients up',
    'link set lo up',
  ];
  execFileSync('ip', ['-batch', '-'], { input: outside.join('\n') });
  execFileSync('nsenter', [...entering(holder), 'ip', '-batch', '-'], { input: inside.join('\n') });
  return { address, holder, link, device };
}

function entering({ pid }: ChildProcess): readonly string[] {
  return ['--net', '--target', String(pid)];
}

/** Returns why this machine cannot have network namespaces, or null when it can. */
export async function namespaceFault(): Promise<string | null> {
  try {
    await (await Machines.start(['a'])).close();
    return null;
  } catch (error) {
    return error instanceof Error ? error.message.trim() : String(error);
  }
}
