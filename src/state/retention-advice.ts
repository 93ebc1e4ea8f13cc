// Tells the operator of a full store which commands shorten a group's log, and which values each of them deletes.
import { shellWord } from '../base/shell-word.js';
import type { InstanceId } from '../core/ids.js';
import { LOG } from './log.js';
import type { ReplicatedState } from './replicated-state.js';
import { STREAM } from './stream-values.js';
import { MAIN } from './system/groups.js';
import { KEEP_BYTES_MIN } from './system/settings.js';

const MEGABYTE = 1024 * 1024;

/** What the advice is about, and who reads it. */
export interface AdviceContext {
  readonly group: string;
  /** The instance of the first kept value. */
  readonly first: InstanceId;
  /** Whether the reader has access to this group. Other tenants and /readyz must not learn the names of streams and consumers. */
  readonly isOwn: boolean;
  /** Describes the largest logs of the store. */
  readonly sizes: string;
}

/** Returns the advice as text that can follow an "or", or null if no command would shorten the log. */
export function retentionAdvice(state: ReplicatedState, context: AdviceContext): string | null {
  const { group, first, isOwn, sizes } = context;
  const { retention } = state.settings;
  const { marks } = state.metadata;
  const retain = (options: string) => commandIn(group, `retention ${options}`);
  if (retention.trimming === 'paused')
    return `resume the trimming, which deletes expired values (${sizes}): ${retain('--trimming running')}`;
  const limit = marks.expiredBefore(retention);
  const limitedBytes = marks.limitedBytesFrom(first);
  const halfBytes = Math.max(Math.floor(limitedBytes / 2), KEEP_BYTES_MIN);
  const keepBytes = Math.min(halfBytes, retention.keepBytes);
  const canShorten = keepBytes < Math.min(retention.keepBytes, limitedBytes);
  const shorten = retain(`--keep-bytes ${keepBytes}`);
  const lead = `shorten the retention, which deletes old values (${sizes})`;
  // A shorter retention only helps up to a consumer's position.
  if (state.firstOfConsumers < (canShorten ? marks.expiredBefore({ ...retention, keepBytes }) : limit)) {
    const afterwards = state.firstOfConsumers < limit ? '' : `; then ${lead}: ${shorten}`;
    return `release the log (${sizes}): ${consumerAdvice(state, context)}${afterwards}`;
  }
  const deadBytes = deadPageBytes(state, Math.max(first, limit));
  if (2 * deadBytes > marks.bytesFrom(first, 'diskBytes')) {
    const delay = `${sizeOf(deadBytes)} of deleted events are only freed after up to ${sizeOf(keepBytes)} more of log`;
    return keepBytes < retention.keepBytes
      ? `${lead}: ${shorten}; then wait, because ${delay}`
      : `wait (${sizes}), because ${delay}`;
  }
  const filling = fillingStream(state, first);
  const isHeld = !canShorten && state.firstOfStreams() < limit;
  const stream = filling ?? (isHeld ? state.features.oldestValue(STREAM)?.name : undefined);
  if (stream === undefined) return canShorten ? `${lead}: ${shorten}` : null;
  if (!isOwn) return `${lead}: streams hold the log of ${group}, so ${askStatus(group)}`;
  const remove = commandIn(group, `streams delete ${wordOf(stream)}`);
  // Lift `keepInstances`, too. Once streams no longer hold the log, it could delete much more than the operator expects.
  const onlyBySize = `--keep-streams false --keep-bytes ${keepBytes} --keep-instances ${Number.MAX_SAFE_INTEGER}`;
  const cause =
    filling === null
      ? `the log of ${group} is kept until the events of its streams have been moved, which needs some space`
      : `most of the log of ${group} is the events of streams`;
  const movedBytes = state.features.archive?.bytes ?? 0;
  const moved = movedBytes === 0 ? '' : `, starting with all ${sizeOf(movedBytes)} that were already moved`;
  const ofAllStreams = [
    `or delete the events of all streams whenever they are older than the last ${sizeOf(keepBytes)} of the log${moved}: ${retain(onlyBySize)}`,
    'both also delete the plain values and commands in the freed part, and a consumer that has not read those events must be reset',
  ];
  return [
    `${lead}: ${cause}, and the oldest stream is ${JSON.stringify(stream)}`,
    `delete streams (or with --before N, only their events below revision N): ${remove}${canShorten ? ` && ${shorten}` : ''}`,
    ...(keepBytes < limitedBytes + movedBytes ? ofAllStreams : []),
  ].join('; ');
}

/**
 * Returns a lower bound for the deleted values in the pages from `first` on. Pages don't count for `keepBytes`, so even the shortest
 * retention keeps those that were written after the newest values, and deleting more streams wouldn't free them either.
 */
function deadPageBytes({ features, metadata }: ReplicatedState, first: InstanceId): number {
  return metadata.marks.bytesFrom(first, 'pageBytes') - (features.archive?.liveBytes ?? 0);
}

function consumerAdvice({ features }: ReplicatedState, { group, isOwn }: AdviceContext): string {
  if (!isOwn) return `a consumer holds the log of ${group}, so ${askStatus(group)}`;
  const name = features.oldestBacklog(LOG)?.name ?? '';
  const command = (verb: string) => commandIn(group, `consumers ${verb} ${wordOf(name)}`);
  return [
    `the consumer ${JSON.stringify(name)} holds the log of ${group}, because it has values to handle`,
    `run it, or give up those values with ${command('reset')} --from now, or with ${command('delete')}`,
  ].join('; ');
}

function commandIn(group: string, words: string): string {
  return `paxmesh ${words}${group === MAIN ? '' : ` --group ${group}`}`;
}

/** Returns a placeholder for a name that looks like an option, or that needs quotes, because the status splits the advice at semicolons. */
function wordOf(name: string): string {
  return shellWord(name) === name && !name.startsWith('-') ? name : 'NAME';
}

function askStatus(group: string): string {
  return `run paxmesh status --group ${group} for the commands`;
}

/**
 * Returns the oldest stream if at least half of the log from `first` on is live values, so that only deleting them helps.
 * Otherwise null.
 */
export function fillingStream(state: ReplicatedState, first: InstanceId): string | null {
  const { features, metadata, settings } = state;
  const oldest = features.oldestValue(STREAM);
  if (oldest === undefined || !settings.retention.keepStreams) return null;
  const { diskBytes, otherBytes, streamBytes } = metadata.marks.sizesOf(first, state.applied + 1);
  const deadBytes = Math.max(0, streamBytes - (features.archive?.liveBytes ?? 0));
  return 2 * (otherBytes + deadBytes) <= diskBytes ? oldest.name : null;
}

export function sizeOf(bytes: number): string {
  return bytes < MEGABYTE ? `${Math.ceil(bytes / 1024)} KB` : `${Math.round(bytes / MEGABYTE)} MB`;
}
