// Runs the image without a container runtime: the last stage of the Dockerfile in its own root directory, where the programs of
// this machine replace those of the base image.
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { scratchDirectory } from '../scratch.js';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));
/** The user `node` of the base image. */
const NODE_USER = 1000;
/** Runs the node. Clusters such as OpenShift choose any user. */
export const OTHER_USER = 4711;

/** Runs in a mount namespace: `$1` is the root, `$2` the directory for /data, `$3` the RUN instruction, then the command. */
const ENTER = `set -e
root=$1 data=$2 run=$3; shift 3
mount --bind "$root" "$root"
mount --bind -o ro /usr "$root/usr"
mount -t tmpfs none "$root/usr/local"
mkdir "$root/usr/local/bin"
cp "$NODE" "$root/usr/local/bin/node"
mount --rbind /proc "$root/proc"
mount --rbind /dev "$root/dev"
chroot "$root" sh -c "$run"
chown --reference="$root/data" "$data"
chmod --reference="$root/data" "$data"
mount --bind "$data" "$root/data"
mount -o remount,bind,ro "$root"
mount -o remount,ro "$root/usr/local"
exec chroot --userspec=${OTHER_USER}:${OTHER_USER} "$root" "$@"`;

export class ImageRoot {
  readonly directory = scratchDirectory();
  readonly #stage =
    readFileSync(join(ROOT, 'Dockerfile'), 'utf8')
      .split(/^FROM /m)
      .at(-1) ?? '';

  constructor() {
    chmodSync(this.directory, 0o755);
    execFileSync('sh', ['deploy/image-files.sh', join(this.directory, 'app')], { cwd: ROOT, stdio: 'inherit' });
    for (const name of ['usr', 'etc', 'proc', 'dev']) mkdirSync(join(this.directory, name));
    for (const name of ['bin', 'lib', 'lib64']) symlinkSync(`usr/${name}`, join(this.directory, name));
    writeFileSync(join(this.directory, 'etc/passwd'), `node:x:${NODE_USER}:${NODE_USER}::/:/bin/sh\n`);
    writeFileSync(join(this.directory, 'etc/group'), `node:x:${NODE_USER}:\n`);
  }

  /** Returns the command line and the environment that start the image with a volume for /data. */
  command(data: string, settings: Readonly<Record<string, string>>): { argv: string[]; env: Record<string, string> } {
    mkdirSync(data);
    const own = [...this.#instruction('ENV').matchAll(/(\w+)=(\S+)/g)].map(([, name, value]) => [name, value]);
    const command = JSON.parse(this.#instruction('CMD')) as string[];
    const env = {
      ...Object.fromEntries(own),
      ...settings,
      PATH: '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
      NODE: process.execPath,
    };
    const enter = ['unshare', '--mount', 'sh', '-c', ENTER, 'sh', this.directory, data, this.#instruction('RUN')];
    return { argv: [...enter, ...command], env };
  }

  #instruction(name: string): string {
    const [, text] = new RegExp(`^${name} (.+)$`, 'm').exec(this.#stage) ?? [];
    if (text === undefined) throw new Error(`the last stage of the Dockerfile has no ${name}`);
    return text;
  }
}
