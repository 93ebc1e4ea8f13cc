// Tells the operator of a full store which commands shorten a group's log, and which values each of them deletes.
import type { ReplicatedState } from './replicated-state.js';
import { KEEP_BYTES_MIN } from './system/settings.js';

const MEGABYTE = 1024 * 1024;

/** `isOwn` says whether the reader has access to this group. Other tenants and /readyz must not learn the names of its streams. */
export function retentionAdvice(state: ReplicatedState, group: string, keptBytes: number, isOwn: boolean): string {
  const { retention } = state.settings;
  const url = `$PAXMESH_URL/v1/groups/${group}`;
  const patch = (body: object) => `curl -X PATCH -d '${JSON.stringify(body)}' ${url}/retention`;
  if (retention.trimming === 'paused') return patch({ trimming: 'running' });
  const keepBytes = Math.max(Math.floor(keptBytes / 2), KEEP_BYTES_MIN);
  const stream = state.heldBy({ ...retention, keepBytes: Math.min(keepBytes, retention.keepBytes) })?.name;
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
    `to delete all events of that stream, but none of other streams (or with &before=N, only those below revision N): ${remove}${shorten}`,
    `to delete the events of all streams whenever they are ${older}: ${patch(onlyBySize)}`,
  ].join('; ');
}

export function sizeOf(bytes: number): string {
  return bytes < MEGABYTE ? `${Math.ceil(bytes / 1024)} KB` : `${Math.round(bytes / MEGABYTE)} MB`;
}
