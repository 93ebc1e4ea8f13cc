// Creates a file system for the store of one node on a loop device, so that tests can fill it and cut its power. Needs root on Linux.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, statfsSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const BYTES = 768 * 1024 * 1024;

const DETACH_LOOK_MS = 50;
const DETACH_CHECKS_MAX = 600;

/** EXT4_IOC_SHUTDOWN without flushing the journal: after it nothing reaches the device. */
const SHUT_DOWN = `
  open(my $directory, '<', $ARGV[0]) or die "$!";
  my $flags = pack('L', 2);
  defined(ioctl($directory, 0x8004587d, $flags)) or die "$!";
`;

export class Volume {
  readonly directory: string;
  readonly #image: string;
  #isMounted = false;
  #hasPower = true;

  constructor(directory: string, name: string) {
    this.directory = join(directory, name);
    this.#image = join(directory, `${name}.ext4`);
    mkdirSync(this.directory);
    writeFileSync(this.#image, '');
    truncateSync(this.#image, BYTES);
    run('mkfs.ext4', '-q', '-F', '-m', '0', this.#image);
    this.#mount();
    process.on('exit', this.#detach);
  }

  get hasPower(): boolean {
    return this.#hasPower;
  }

  /** Doesn't count the blocks that `fill` took. */
  get usedBytes(): number {
    const { blocks, bfree, bsize } = statfsSync(this.directory);
    return (blocks - bfree) * bsize - 512 * (statSync(this.#filler, { throwIfNoEntry: false })?.blocks ?? 0);
  }

  /** Uses all free blocks. */
  fill(): void {
    // The command allocates all free blocks, and then fails because it needs more.
    spawnSync('fallocate', ['--length', String(2 * BYTES), this.#filler]);
  }

  makeRoom(): void {
    rmSync(this.#filler, { force: true });
  }

  /** Loses everything that was not synced, unless the kernel has already written it. */
  cutPower(): void {
    if (!this.#hasPower) return;
    run('perl', '-e', SHUT_DOWN, this.directory);
    this.#hasPower = false;
  }

  /** Must be called after all processes have stopped using the volume. */
  restorePower(): void {
    if (this.#hasPower) return;
    this.#unmount();
    this.#mount();
    this.#hasPower = true;
  }

  /** Unmounts the volume and keeps its image. */
  close(): void {
    if (this.#isMounted) this.#unmount();
    process.off('exit', this.#detach);
  }

  get #filler(): string {
    return join(this.directory, 'filler');
  }

  #mount(): void {
    run('mount', '-o', 'loop', this.#image, this.directory);
    this.#isMounted = true;
  }

  #unmount(): void {
    run('umount', this.directory);
    this.#isMounted = false;
    // Mount namespaces of other programs may hold a copy of the mount. A new mount would share its state, and have no power.
    for (let checks = 0; this.#isAttached; checks++) {
      if (checks === DETACH_CHECKS_MAX) throw new Error(`${this.#image} is still in use by another mount namespace`);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, DETACH_LOOK_MS);
    }
  }

  get #isAttached(): boolean {
    const { stdout } = spawnSync('losetup', ['--associated', this.#image], { encoding: 'utf8' });
    return stdout.trim() !== '';
  }

  /** Unmounts the volume when this process is interrupted while its nodes still run. */
  readonly #detach = (): void => {
    if (this.#isMounted) spawnSync('umount', ['--lazy', this.directory]);
  };
}

/** Returns why this machine cannot have volumes, or null when it can. */
export function volumeFault(): string | null {
  const directory = mkdtempSync(join(tmpdir(), 'paxmesh-volume-'));
  try {
    const volume = new Volume(directory, 'trial');
    volume.cutPower();
    volume.restorePower();
    volume.close();
    return null;
  } catch (error) {
    return error instanceof Error ? error.message.trim() : String(error);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function run(command: string, ...args: readonly string[]): void {
  execFileSync(command, args, { stdio: ['ignore', 'ignore', 'pipe'] });
}
