// Tells the operator of a full store which commands shorten a group's log, and which values each of them deletes.
import type { ReplicatedState } from './replicated-state.js';
import { STREAM } from './stream-values.js';
import { KEEP_BYTES_MIN, type Retention } from './system/settings.js';

const MEGABYTE = 1024 * 1024;

/** `isOwn` says whether the reader has access to this group. Other tenants and /readyz must not learn the names of its streams. */
export function retentionAdvice(state: ReplicatedState, group: string, keptBytes: number, isOwn: boolean): string {
  const { retention } = state.settings;
  const url = `$PAXMESH_URL/v1/groups/${group}`;
  const patch = (body: object) => `curl -X PATCH -d '${JSON.stringify(body)}' ${url}/retention`;
  if (retention.trimming === 'paused') return patch({ trimming: 'running' });
  const keepBytes = Math.max(Math.floor(keptBytes / 2), KEEP_BYTES_MIN);
  const shorter = { ...retention, keepBytes: Math.min(keepBytes, retention.keepBytes) };
  const stream = state.heldBy(shorter)?.name;
  if (stream === undefined) return patch({ keepBytes });
  if (!isOwn)
    return `a stream holds the log of ${group}, so run paxmesh status --group ${group} for its name and the commands`;
  const remove = `curl -X DELETE "${url}/streams?${new URLSearchParams({ name: stream })}"`;
  const shorten = keepBytes < retention.keepBytes ? ` && ${patch({ keepBytes })}` : '';
  const older = `older than the last ${sizeOf(keepBytes)} of the log`;
  // The other limits could end much more than the operator expects, once streams no longer hold the log.
  const onlyBySize = { keepStreams: false, keepBytes, keepInstances: Number.MAX_SAFE_INTEGER };
  return [
    `the log of ${group} is kept from the first event of the stream ${JSON.stringify(stream)}`,
    `to free ${gainOfDeleting(state, shorter)}, delete all events of that stream (or with &before=N, only those below revision N): ${remove}${shorten}`,
    `to free about ${sizeOf(Math.max(0, keptBytes - keepBytes))}, delete the events of all streams whenever they are ${older}: ${patch(onlyBySize)}`,
    'both also delete the plain values and commands in the freed part, and a consumer that has not read that part must be reset',
  ].join('; ');
}

/** Says how much deleting the oldest stream would free. In a ledger that's almost nothing, because the next account is nearly as old. */
function gainOfDeleting(state: ReplicatedState, retention: Retention): string {
  const { marks, skipped } = state.metadata;
  const next = state.features.secondOldestValue(STREAM);
  const byLimits = marks.expiredBefore(retention);
  const end = next === undefined ? byLimits : Math.min(byLimits, skipped.numberOf(next.instance));
  const size = sizeOf(Math.max(1, marks.bytesIn([{ first: state.expiredBefore(), end }], 'diskBytes')));
  return end < byLimits ? `only about ${size}, because ${JSON.stringify(next?.name)} holds the rest` : `about ${size}`;
}

export function sizeOf(bytes: number): string {
  return bytes < MEGABYTE ? `${Math.ceil(bytes / 1024)} KB` : `${Math.round(bytes / MEGABYTE)} MB`;
}
