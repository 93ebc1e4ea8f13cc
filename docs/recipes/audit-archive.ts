// Copies the audit log to a folder. Keep it running, because the cluster deletes entries after 30 days, or earlier if the log exceeds 10 GB
// (256 MB in a Redis without maxmemory). After a restart it continues where it was, and fails if entries were deleted before it could copy
// them. For a second copy, run it on another machine, too. It copies all values of the group's log, so keep others in keys or in another group.
import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { Paxmesh, PaxmeshError } from '@paxmesh/client';

const paxmesh = new Paxmesh();
const shutdown = new AbortController();
process.once('SIGTERM', () => shutdown.abort());

// After a restore, other entries can have the same positions.
const { gid } = await paxmesh.members();
const folder = `archive/${gid}`;
await mkdir(folder, { recursive: true });

async function save(name: string, content: unknown): Promise<void> {
  await writeFile(`${folder}/next`, JSON.stringify(content), { flush: true });
  await rename(`${folder}/next`, `${folder}/${name}`);
}

// `earliest` never reports a gap, so it's only right for the first start.
const isNew = !(await readdir(folder)).includes('position');
const from: number | 'earliest' = isNew ? 'earliest' : JSON.parse(await readFile(`${folder}/position`, 'utf8'));

try {
  const options = { from, gid: gid ?? undefined, machines: ['log'], signal: shutdown.signal };
  for await (const { instanceId, values } of paxmesh.follow(options)) {
    for (const { index, value } of values) await save(`${instanceId}-${index}.json`, value);
    await save('position', instanceId + 1);
  }
} catch (error) {
  if (!(error instanceof PaxmeshError) || error.code !== 'instance-trimmed') throw error;
  const { requested, firstKept } = error.details;
  console.error(
    `entries may be missing: the cluster has deleted its log from instance ${requested} up to ${firstKept}`,
  );
  console.error(`to accept the gap and continue, delete ${folder}/position`);
  process.exitCode = 1;
}
