// Tells the operator of a full store which commands shorten a group's log, and which values each of them deletes.
import type { InstanceId } from '../core/ids.js';
import type { ReplicatedState } from './replicated-state.js';
import { STREAM } from './stream-values.js';
import { KEEP_BYTES_MIN } from './system/settings.js';

const MEGABYTE = 1024 * 1024;

/**
 * Returns the advice as text. `first` is the instance of the first kept value. `isOwn` says whether the reader has access to this
 * group, because other tenants and /readyz must not learn the names of its streams.
 */
export function retentionAdvice(state: ReplicatedState, group: string, first: InstanceId, isOwn: boolean): string {
  const { retention } = state.settings;
  const url = `$PAXMESH_URL/v1/groups/${group}`;
  const patch = (body: object) => `curl -X PATCH -d '${JSON.stringify(body)}' ${url}/retention`;
  if (retention.trimming === 'paused') return patch({ trimming: 'running' });
  const keptBytes = state.metadata.marks.bytesFrom(first, 'diskBytes');
  const keepBytes = Math.max(Math.floor(keptBytes / 2), KEEP_BYTES_MIN);
  const filling = fillingStream(state, first);
  const isHeld =
    keepBytes >= retention.keepBytes && state.firstOfStreams() < state.metadata.marks.expiredBefore(retention);
  const stream = filling ?? (isHeld ? state.features.oldestValue(STREAM)?.name : undefined);
  if (stream === undefined) return patch({ keepBytes: Math.min(keepBytes, retention.keepBytes) });
  if (!isOwn) return `streams hold the log of ${group}, so run paxmesh status --group ${group} for the commands`;
  const remove = `curl -X DELETE "${url}/streams?${new URLSearchParams({ name: stream })}"`;
  const shorten = keepBytes < retention.keepBytes ? ` && ${patch({ keepBytes })}` : '';
  // Lift `keepInstances`, too. Once streams no longer hold the log, it could delete much more than the operator expects.
  const onlyBySize = { keepStreams: false, keepBytes, keepInstances: Number.MAX_SAFE_INTEGER };
  const cause =
    filling === null
      ? `the log of ${group} is kept until the events of its streams have been moved, which needs some space`
      : `most of the log of ${group} is the events of streams`;
  const movedBytes = state.features.archive?.bytes ?? 0;
  const moved = movedBytes === 0 ? '' : `, starting with all ${sizeOf(movedBytes)} that were already moved`;
  return [
    `${cause}, and the oldest stream is ${JSON.stringify(stream)}`,
    `delete streams (or with &before=N, only their events below revision N): ${remove}${shorten}`,
    `or delete the events of all streams whenever they are older than the last ${sizeOf(keepBytes)} of the log${moved}: ${patch(onlyBySize)}`,
    'both also delete the plain values and commands in the freed part, and a consumer that has not read that part must be reset',
  ].join('; ');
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
