// Backs up all groups while they keep working. Other nodes send those that this one doesn't host. Restoring needs no running
// node: see offline/restore-backup.ts.
import { finished, pipeline } from 'node:stream/promises';
import type { InstanceId, NodeId } from '../../core/ids.js';
import {
  type ArchivedGroup,
  type ArchivedValues,
  type MissingGroup,
  readArchive,
  writeArchive,
} from '../../state/snapshot/archive.js';
import { SnapshotFailed } from '../../state/snapshot/group-snapshot.js';
import { type GroupList, MAIN } from '../../state/system/groups.js';
import { InstanceLost, isErrorCode, lossOf, PaxmeshError, StoreUnusable, storeUnavailable } from '../errors.js';
import type { GroupHosts } from '../fleet/group-hosts.js';
import type { Group } from '../group/group.js';
import { formatChecksum } from '../group/log/checksum.js';
import type { InstanceRange } from '../log-store.js';
import { BYTES_PER_MICRO, type WorkBudget } from '../loop/work-budget.js';
import type { Clock, Trace } from '../ports.js';
import { rangeAt } from '../ranges.js';
import { answer, type Calls, resultIn } from '../services/calls.js';
import type { Tunnel } from '../services/tunnels.js';
import { sleep } from '../sleep.js';

const PAGE_BYTES = 512 * 1024;
/** A restore stores each page as one frame, and reading any of its records decodes the frame's whole table. */
const PAGE_INSTANCES = 1000;

const SERVICE = 'backup';
/** Groups can be added, moved or removed while they're captured. */
const ATTEMPTS_MAX = 3;
const RETRY_MS = 500;
const RETRYABLE_CODES: readonly string[] = ['group-not-found', 'catching-up'];
/** An error names this many groups. */
const NAMES_MAX = 10;

export interface BackupUses {
  readonly node: NodeId;
  readonly version: string;
  /** Returns the protocol that the cluster has switched to. */
  readonly protocol: () => number;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly budget: WorkBudget;
  readonly calls: Calls;
  readonly hosts: GroupHosts;
  /** Returns the group if this node answers for it. */
  group(name: string): Group | undefined;
}

export interface BackupOptions {
  /** Leaves out the groups that can't be saved, except `main`. */
  readonly isPartial?: boolean | undefined;
  readonly signal?: AbortSignal;
}

/** The snapshots of some groups. They must be read in their order, and before the log. */
interface Captured {
  readonly groups: readonly { readonly described: ArchivedGroup; readonly state: AsyncIterable<Uint8Array> }[];
  readonly log?: AsyncIterable<ArchivedValues>;
  readonly missing?: readonly MissingGroup[] | undefined;
}

/**
 * Resolves when the state is captured, with everything that was acknowledged before the call. If reading it fails later,
 * the stream ends with an error and without its end mark. Throws halted, no-quorum, catching-up, or command-rejected if a machine
 * cannot write a snapshot, with the names of the groups. The caller must read the stream to its end, or fire `signal`.
 */
export async function backUp(
  uses: BackupUses,
  { isPartial = false, signal }: BackupOptions = {},
): Promise<AsyncIterable<Uint8Array>> {
  for (let attempt = 1; ; attempt++) {
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    if (signal?.aborted) end();
    signal?.addEventListener('abort', () => end(), { once: true });
    const captured = await captureCluster(uses, ended).catch((error: unknown) => {
      end();
      throw error;
    });
    const missing = captured.flatMap((each) => each.missing ?? []);
    const shouldRetry = attempt < ATTEMPTS_MAX && missing.some(({ code }) => RETRYABLE_CODES.includes(code));
    const [first] = missing;
    if (first === undefined || (isPartial && !shouldRetry && first.group !== MAIN))
      return archiveOf(captured, uses, end);
    end();
    for (const { group } of missing) uses.hosts.forget(group);
    if (!shouldRetry) throw refusalOf(first, missing.slice(1));
    await sleep(uses.clock, RETRY_MS);
  }
}

function refusalOf({ group, code, reason }: MissingGroup, others: readonly MissingGroup[]): PaxmeshError {
  const names = others.map((other) => other.group);
  const more = names.length > NAMES_MAX ? `${names.length} other groups` : names.join(', ');
  const advice = group === MAIN ? '' : '; to save the other groups, add --partial (?partial=true)';
  const detail = `the group ${group} can't be saved: ${reason}${more === '' ? '' : `; neither can ${more}`}${advice}`;
  return new PaxmeshError(isErrorCode(code) ? code : 'internal', detail);
}

/** The logs are held, and the tunnels stay open, until `ended` resolves. */
async function captureCluster(uses: BackupUses, ended: Promise<void>): Promise<readonly Captured[]> {
  const main = await capture(MAIN, uses, ended).catch(without([MAIN]));
  if (!('added' in main)) return [main];
  const byHost = new Map<NodeId, string[]>();
  const locate = async (name: string): Promise<Captured[]> => {
    const node = await uses.hosts.find(name);
    byHost.set(node, [...(byHost.get(node) ?? []), name]);
    return [];
  };
  const names = main.added.map(({ name }) => name);
  const elsewhere = names.filter((name) => uses.group(name) === undefined);
  const lost = await Promise.all(elsewhere.map((name) => locate(name).catch(without([name]))));
  const here = names
    .filter((name) => !elsewhere.includes(name))
    .map((name) => capture(name, uses, ended).catch(without([name])));
  const fetch = async (node: NodeId, groups: readonly string[]): Promise<Captured> => {
    const tunnel = uses.calls.open(node, SERVICE, groups);
    void ended.then(() => tunnel.destroy());
    await resultIn(tunnel, node, false);
    return received(tunnel);
  };
  const there = Array.from(byHost, ([node, groups]) => fetch(node, groups).catch(without(groups)));
  return [main, ...(await Promise.all([...here, ...there])), ...lost.flat()];
}

/** Returns a function that turns a refusal into a report that these groups are missing. */
function without(names: readonly string[]): (error: unknown) => Captured {
  return (error) => {
    if (!(error instanceof PaxmeshError)) throw error;
    return { groups: [], missing: names.map((group) => ({ group, code: error.code, reason: error.message })) };
  };
}

/** Sends groups to the nodes that make a backup. Each gets an archive of its own, which lists the groups that it lacks. */
export function serveBackups(uses: BackupUses): void {
  uses.calls.listen<readonly string[]>(SERVICE, async (names, tunnel) => {
    // A tunnel only reports that the other node has left if it's being read.
    tunnel.once('end', () => tunnel.destroy()).resume();
    const ended = finished(tunnel).catch(() => undefined);
    let captured: readonly Captured[] = [];
    const captureAll = async () => {
      captured = await Promise.all(names.map((name) => capture(name, uses, ended).catch(without([name]))));
    };
    // The other node only sees that the end mark is missing, so the cause is logged here.
    const failed = (error: NodeJS.ErrnoException): void => {
      if (error.code === 'ERR_STREAM_PREMATURE_CLOSE') return;
      uses.trace({ name: 'backup-failed', level: 'warn', fields: { reason: String(error) } });
    };
    if (await answer(tunnel, captureAll)) await pipeline(archiveOf(captured, uses), tunnel).catch(failed);
    else tunnel.end();
  });
}

async function received(tunnel: Tunnel): Promise<Captured> {
  const { header, groups, log } = await readArchive(tunnel);
  const sections = groups[Symbol.asyncIterator]();
  async function* nextState(): AsyncGenerator<Uint8Array> {
    const { done, value } = await sections.next();
    if (done !== true) yield* value.chunks;
  }
  async function* values(): AsyncGenerator<ArchivedValues> {
    // The log begins when the groups have ended.
    await sections.next();
    yield* log;
  }
  const states = header.groups.map((described) => ({ described, state: nextState() }));
  return { groups: states, log: values(), missing: header.missing };
}

async function* archiveOf(
  captured: readonly Captured[],
  { node, version, protocol, clock }: BackupUses,
  end?: () => void,
): AsyncIterable<Uint8Array> {
  const groups = captured.flatMap((each) => each.groups);
  const missing = captured.flatMap((each) => each.missing ?? []);
  const header = {
    protocol: protocol(),
    paxmesh: version,
    node,
    takenAt: new Date(clock.wallMs()).toISOString(),
    groups: groups.map(({ described }) => described),
    ...(missing.length > 0 && { missing }),
  };
  async function* logs(): AsyncGenerator<ArchivedValues> {
    for (const { log = [] } of captured) yield* log;
  }
  const states = groups.map(({ state }) => state);
  try {
    yield* writeArchive(header, states, logs());
  } finally {
    end?.();
  }
}

/** `added`: the groups that this state lists. */
async function capture(
  name: string,
  uses: BackupUses,
  ended: Promise<void>,
): Promise<Captured & Pick<GroupList, 'added'>> {
  const group = uses.group(name);
  if (group === undefined) throw new PaxmeshError('catching-up', `the group ${name} is moving; start the backup again`);
  const { machines, replicated, applier, keptLog, trimmer } = group;
  const { budget } = uses;
  // A node that lags must not return an old state.
  await machines.barrier();
  // Reads the first instance and each known gap now, so that the backup fails before it starts if it needs a member that is down.
  const first = backupStart(keptLog);
  const holes: InstanceRange[] = [];
  for (const from of [first, ...keptLog.unreadable.map((range) => Math.max(range.first, first))]) {
    await keptLog.read(from, 1, 1).catch((error: unknown) => {
      holes.push(lossOf(error instanceof StoreUnusable ? storeUnavailable(error) : error).numbers);
    });
  }
  const { machineWithoutSnapshot, membership, applied, commandNames, stateBytes } = replicated;
  if (machineWithoutSnapshot !== null) {
    throw new PaxmeshError('command-rejected', `machine ${machineWithoutSnapshot} does not support snapshots`);
  }
  if (applier.halted !== null) throw new PaxmeshError('halted', applier.halted);
  const { gid } = membership.membership;
  const chain = formatChecksum(applier.checksum);
  const described = { group: name, gid, instanceId: applied, chain, machines: commandNames, stateBytes };
  const from = backupStart(keptLog);
  trimmer.hold(from, ended);
  const log = keptValues(name, group, budget, { from, through: applied, holes });
  try {
    const state = budget.divide(replicated.snapshots.capture());
    return { groups: [{ described, state }], log, added: replicated.groups.list.added };
  } catch (error) {
    throw error instanceof SnapshotFailed ? new PaxmeshError('command-rejected', error.message) : error;
  }
}

/** Returns the first instance that a backup needs, or Infinity if the retention keeps no value. */
function backupStart({ bounds }: Group['keptLog']): InstanceId {
  return Number.isFinite(bounds.firstValue) ? bounds.firstRetained : bounds.firstValue;
}

/**
 * Returns the instances `from` to `through`, with their holes. Throws instance-trimmed if any of them is trimmed before it's read.
 * Even the oldest ones can't be left out, because the streams and consumers in the captured state may still need them.
 * `holes` were already lost when the state was captured.
 */
async function* keptValues(
  group: string,
  { keptLog: log, machines }: Group,
  budget: WorkBudget,
  { from, through, holes }: { from: InstanceId; through: InstanceId; holes: readonly InstanceRange[] },
): AsyncGenerator<ArchivedValues> {
  let next = from;
  while (next <= through) {
    const entries = await log.read(next, Math.min(through - next + 1, PAGE_INSTANCES), PAGE_BYTES).catch(lossOf);
    // The other members keep trimming, so an expired instance can look lost. This node catches up before it records a hole.
    if (entries instanceof InstanceLost) await machines.barrier();
    if (entries instanceof InstanceLost && (next >= backupStart(log) || rangeAt(holes, next) !== undefined)) {
      const { numbers, ids } = entries;
      const count = Math.min(numbers.end, through + 1) - next;
      yield { group, from: next, values: [], hole: { count, first: ids.first, next: ids.end } };
      next += count;
      continue;
    }
    if (entries instanceof InstanceLost || entries.length === 0) {
      const detail = `values of the group ${group} were trimmed during the backup, because this node is short of space or lacks a part of the log; start it again`;
      throw new PaxmeshError('instance-trimmed', detail);
    }
    const values = entries.map(({ value }) => value);
    budget.spend(values.reduce((sum, { bytes }) => sum + bytes.length, 0) / BYTES_PER_MICRO);
    if (budget.isOver) await budget.next();
    yield { group, from: next, values };
    next += values.length;
  }
}
