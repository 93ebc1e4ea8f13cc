// Calls of services on other nodes. Each has its own tunnel, which begins with the arguments in one direction and with the result
// in the other. Both are copied as `structuredClone` does. Peers are trusted, as in Paxos.
import { deserialize, serialize } from 'node:v8';
import type { Millis, NodeId } from '../../core/ids.js';
import { type ErrorCode, type ErrorExtras, PaxmeshError } from '../errors.js';
import type { Clock, Transport } from '../ports.js';
import { type Tunnel, Tunnels } from './tunnels.js';

const LENGTH_BYTES = 4;

interface Call {
  readonly service: string;
  readonly args: unknown;
}

type Answer =
  | { readonly result: unknown }
  | { readonly problem: readonly [ErrorCode, string, ErrorExtras] }
  | { readonly error: unknown };

/** Must end or destroy the tunnel. */
type Service<Args = never> = (args: Args, tunnel: Tunnel) => unknown;

export class Calls {
  readonly tunnels: Tunnels;
  readonly #clock: Clock;
  readonly #services = new Map<string, Service>();

  constructor(transport: Transport, clock: Clock) {
    this.#clock = clock;
    this.tunnels = new Tunnels(transport, clock, (tunnel) => void this.#accept(tunnel));
  }

  /** Gives the service each tunnel that another node opens for it. */
  listen<Args>(service: string, accept: Service<Args>): void {
    this.#services.set(service, accept);
  }

  /** Answers each `call` of the service. */
  serve<Args>(service: string, work: (args: Args) => unknown): void {
    this.listen<Args>(service, async (args, tunnel) => {
      await answer(tunnel, () => work(args));
      tunnel.end();
    });
  }

  /** Throws catching-up if there is no link, and invalid-request if the arguments cannot be copied. */
  open(to: NodeId, service: string, args: unknown): Tunnel {
    let packed: Buffer;
    try {
      packed = pack({ service, args } satisfies Call);
    } catch (cause) {
      throw new PaxmeshError('invalid-request', `this cannot be sent to ${to}: ${(cause as Error).message}`, { cause });
    }
    const tunnel = this.tunnels.open(to);
    if (tunnel === null) throw new PaxmeshError('catching-up', `this node has no connection to ${to}`);
    tunnel.write(packed);
    return tunnel;
  }

  /** Returns the result of the service, or throws its error. `mayWrite`: see `connectionLost`, which it also throws after `withinMs`. */
  async call<Result>(
    to: NodeId,
    service: string,
    args: unknown,
    mayWrite: boolean,
    withinMs?: Millis,
  ): Promise<Result> {
    const tunnel = this.open(to, service, args);
    const timer = withinMs === undefined ? null : this.#clock.after(withinMs, () => tunnel.destroy());
    return resultIn<Result>(tunnel, to, mayWrite).finally(() => {
      timer?.cancel();
      tunnel.destroy();
    });
  }

  async #accept(tunnel: Tunnel): Promise<void> {
    const call = await unpack<Call>(tunnel);
    const service = this.#services.get(call?.service ?? '');
    if (call === null || service === undefined) tunnel.destroy();
    else service(call.args as never, tunnel);
  }
}

/** Returns the error of a request whose answer has not arrived. If it can write, that may have happened. */
export function connectionLost(to: NodeId, mayWrite: boolean): PaxmeshError {
  const detail = `the request was passed on to ${to}, and no answer came back`;
  return new PaxmeshError(mayWrite ? 'proposal-timeout' : 'catching-up', detail);
}

/** Writes the result of `work`, or its error, for `resultIn`. Returns whether it has succeeded. */
export async function answer(tunnel: Tunnel, work: () => unknown): Promise<boolean> {
  try {
    tunnel.write(pack({ result: await work() }));
    return true;
  } catch (error) {
    tunnel.write(packError(error));
    return false;
  }
}

export async function resultIn<Result>(tunnel: Tunnel, from: NodeId, mayWrite: boolean): Promise<Result> {
  const given = await unpack<Answer>(tunnel);
  if (given === null) throw connectionLost(from, mayWrite);
  if ('result' in given) return given.result as Result;
  throw 'problem' in given ? new PaxmeshError(...given.problem) : given.error;
}

function packError(error: unknown): Buffer {
  try {
    if (!(error instanceof PaxmeshError)) return pack({ error });
    const { code, message, outcome, status, extensions: details, isDecided, replayed, retryAfterMs } = error;
    const extras = { outcome, status, details, isDecided, replayed, ...(retryAfterMs !== null && { retryAfterMs }) };
    return pack({ problem: [code, message, extras] });
  } catch {
    // Something in it cannot be copied.
    return pack({ problem: ['internal', String(error), {}] });
  }
}

function pack(value: Call | Answer): Buffer {
  const bytes = serialize(value);
  const length = Buffer.allocUnsafe(LENGTH_BYTES);
  length.writeUInt32BE(bytes.length);
  return Buffer.concat([length, bytes]);
}

/** Returns null if the tunnel ends first, or has something else. */
async function unpack<Value>(tunnel: Tunnel): Promise<Value | null> {
  const length = await take(tunnel, LENGTH_BYTES);
  const bytes = length === null ? null : await take(tunnel, length.readUInt32BE());
  try {
    return bytes === null ? null : (deserialize(bytes) as Value);
  } catch {
    return null;
  }
}

async function take(tunnel: Tunnel, count: number): Promise<Buffer | null> {
  let wake = (): void => undefined;
  const changed = (): void => wake();
  tunnel.on('readable', changed).on('close', changed);
  try {
    for (;;) {
      const bytes = tunnel.read(count) as Buffer | null;
      if (bytes !== null || tunnel.destroyed) return bytes?.length === count ? bytes : null;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  } finally {
    tunnel.off('readable', changed).off('close', changed);
  }
}
