// Runs kubectl in one namespace of one cluster, and waits for the states of its pods.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { buffer, text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import type { ContainerStatus, Pod } from 'kubernetes-types/core/v1.js';
import { messageOf } from '../../src/base/message-of.js';

/** The longest wait for anything. It has to include pulling the image and attaching a volume. */
export const WAIT_SECONDS = 600;
/** Some container runtimes never end a `kubectl exec` whose command has exited without reading its input. */
const KUBECTL_MS_MAX = (WAIT_SECONDS + 60) * 1000;
const POLL_MS = 1000;

export class Namespace {
  readonly name: string;
  /** How each command begins, for messages. */
  readonly command: string;
  readonly #options: readonly string[];

  constructor(context: string, name: string) {
    this.name = name;
    this.#options = ['--context', context, '--namespace', name];
    this.command = ['kubectl', ...this.#options].join(' ');
  }

  /** Runs kubectl with `input` on its standard input, and returns its output. Rejects with its error output if it fails. */
  async kubectl(args: readonly string[], input: string | Buffer = ''): Promise<Buffer> {
    const child = spawn('kubectl', [...this.#options, ...args], { timeout: KUBECTL_MS_MAX });
    // If kubectl exits without reading its input, its status and its error output say why.
    child.stdin.on('error', () => undefined).end(input);
    const [output, errors, [status]] = await Promise.all([
      buffer(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    if (status !== 0)
      throw new Error(`kubectl ${args.join(' ')} ${child.killed ? 'timed out' : 'failed'}: ${errors.trim() || output}`);
    return output;
  }

  /** Like `kubectl`, for a command line whose arguments have no spaces. */
  run(commandLine: string, input?: Buffer): Promise<Buffer> {
    return this.kubectl(commandLine.split(' '), input);
  }

  async list<Item>(what: string): Promise<Item[]> {
    return JSON.parse(String(await this.run(`get ${what} --output json`))).items;
  }

  async apply(items: readonly object[]): Promise<void> {
    await this.kubectl(['apply', '--filename', '-'], JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  }

  async patch(resource: string, patch: object): Promise<void> {
    await this.kubectl(['patch', resource, '--patch', JSON.stringify(patch)]);
  }

  /** Returns the pods of Paxmesh, including those that are terminating. */
  pods(): Promise<Pod[]> {
    return this.list('pods --selector app=paxmesh');
  }

  async untilPods(what: string, holds: (pods: readonly Pod[]) => boolean): Promise<void> {
    await waitUntil(what, async () => holds(await this.pods()));
  }
}

export function isReady({ metadata, status }: Pod): boolean {
  const isServing = status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') === true;
  return isServing && metadata?.deletionTimestamp === undefined;
}

/** A service mesh can add other containers. */
function containerOf({ status }: Pod): ContainerStatus | undefined {
  return status?.containerStatuses?.find(({ name }) => name === 'paxmesh');
}

export function restartsOf(pod: Pod): number {
  return containerOf(pod)?.restartCount ?? 0;
}

/** Returns the seconds from the start of a pod's container until it was ready. Kubernetes only records whole seconds. */
export function secondsToReady(pod: Pod): number {
  const startedAt = containerOf(pod)?.state?.running?.startedAt ?? '';
  const readyAt = pod.status?.conditions?.find(({ type }) => type === 'Ready')?.lastTransitionTime ?? '';
  return (Date.parse(readyAt) - Date.parse(startedAt)) / 1000;
}

/** Polls `holds`. An error only counts as a no, because an API server or a node can be briefly unavailable. */
export async function waitUntil(what: string, holds: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + WAIT_SECONDS * 1000;
  for (;;) {
    const answer = await holds().catch(messageOf);
    if (answer === true) return;
    const reason = answer === false ? '' : `: ${answer}`;
    if (performance.now() > deadline) throw new Error(`gave up waiting until ${what} after ${WAIT_SECONDS} s${reason}`);
    await pause(POLL_MS);
  }
}
