// While careless machines change their version, are added and are rolled back, each command is applied once, under the same rule
// on all nodes. A rule begins when all nodes have it, after the pause unless a command needs it. Until then, any node can go back.
import { PaxmeshError } from '../../../packages/client/src/index.js';
import type { StateMachine } from '../../../src/state/state-machine.js';
import { type NodeProcess, pause } from '../../cluster/node-process.js';
import { purse } from '../../purse.js';
import type { Scene, Workload } from '../scene.js';

const PAUSE_MS = 12_000;
/** Clocks drift. */
const PAUSE_MS_MIN = 0.9 * PAUSE_MS;
const NEWEST = 3;
/** By name, the first app that has the machine. Its version is the number of the app. */
const MACHINES: Readonly<Record<string, number>> = { purse: 1, fresh: 2 };
const NAMES = Object.keys(MACHINES);

/** What the operator knows. */
class Fleet {
  /** The app with which each node starts next. */
  readonly apps = new Map<string, number>();
  /** The highest version with which a machine has applied a command. */
  used = 1;
  /** The highest version that a command has asked for, by machine. */
  readonly needed = new Map<string, number>();
  /** The app whose snapshots lose data, or 0. */
  readonly lossy: number;
  readonly #scene: Scene;
  /** When each node first started with an app or a later one, by `node app`. */
  readonly #since = new Map<string, number>();
  /** How much each node had logged before it first got an app or a later one, by `node app`. */
  readonly #loggedBefore = new Map<string, number>();
  readonly #versions = new Map<string, number>();

  constructor(scene: Scene) {
    this.#scene = scene;
    this.lossy = scene.random.below(3) === 0 ? NEWEST : 0;
  }

  machinesFor(id: string): readonly StateMachine[] {
    const app = this.apps.get(id) ?? 1;
    for (let each = 1; each <= app; each++) {
      if (!this.#since.has(`${id} ${each}`)) this.#since.set(`${id} ${each}`, this.#scene.now);
    }
    return NAMES.filter((name) => (MACHINES[name] ?? 0) <= app).map((name) => {
      const machine = purse(app, { name, isLossy: app === this.lossy });
      const apply: StateMachine['apply'] = (command, context) => {
        this.#applies(name, context.version);
        return machine.apply(command, context);
      };
      return { ...machine, apply };
    });
  }

  #applies(name: string, version: number): void {
    const { cluster, now, simulation } = this.#scene;
    const before = this.#versions.get(name) ?? 0;
    if (version <= before) return;
    this.#versions.set(name, version);
    this.used = Math.max(this.used, version);
    this.#scene.story.add('operator', `sees that ${name} has version ${version}`);
    const hadMs =
      version === 1
        ? now
        : Math.min(
            ...cluster.nodes.map(({ id }) => now - (this.#since.get(`${id} ${version}`) ?? Number.POSITIVE_INFINITY)),
          );
    const mustPause = before > 0 && (this.needed.get(name) ?? 0) < version;
    try {
      this.#scene.check(hadMs >= 0, `${name} has version ${version} before all nodes have it`, 'operator');
      this.#scene.check(
        !mustPause || hadMs >= PAUSE_MS_MIN,
        `${name} has version ${version} after ${Math.round(hadMs)} ms`,
        'operator',
      );
    } catch (error) {
      // The node would take it for a failure of the machine.
      simulation.world.fail(error);
    }
  }

  /** Restarts a node with this app, as a supervisor would. */
  async deploy(node: NodeProcess, app: number): Promise<void> {
    this.#scene.story.add('operator', `deploys app ${app} to ${node.id}`);
    this.apps.set(node.id, app);
    await node.kill();
    for (let each = 1; each <= app; each++) {
      if (!this.#loggedBefore.has(`${node.id} ${each}`)) this.#loggedBefore.set(`${node.id} ${each}`, node.log.length);
    }
    await pause(this.#scene.random.below(3000));
    node.startIfStopped();
    await pause(this.#scene.random.below(3000));
  }

  /** Returns whether the node has installed a checkpoint since it got a newer app than its present one. */
  hasInstalledSinceUpgrade({ id, log }: NodeProcess): boolean {
    const start = this.#loggedBefore.get(`${id} ${(this.apps.get(id) ?? 1) + 1}`);
    return start !== undefined && log.includes('"installed"', start);
  }
}

export const deploys: Workload = Object.assign(
  async (scene: Scene) => {
    const { cluster, random, simulation, story } = scene;
    const fleet = new Fleet(scene);
    simulation.nodes.machinesFor = (id) => fleet.machinesFor(id);
    await cluster.killAll();
    for (const node of cluster.nodes) node.startIfStopped();
    await scene.manage('PATCH', '/retention', { keepInstances: 300, keepDays: 0 });

    /** By command: its entry if it was acknowledged, null if it had no effect, and nothing if that's unknown. */
    const entries = new Map<string, string | null>();
    const asks = random.below(2) === 0;
    let count = 0;
    scene.clients(4, 'payer', async (paxmesh) => {
      const name = random.below(10) === 0 ? 'fresh' : 'purse';
      // A client for the new app comes late, if at all.
      const newest = Math.max(1, ...fleet.apps.values());
      const version = asks && random.below(60) === 0 ? newest : 1;
      if (name === 'fresh' && fleet.used < 2 && !asks) return;
      const text = `${version > 1 ? 'gift' : random.below(50) === 0 ? 'oops' : 'coin'}-${++count}`;
      fleet.needed.set(name, Math.max(version, fleet.needed.get(name) ?? 1));
      try {
        const { result } = await paxmesh.machine(name).propose<string>(Buffer.from(text), { version });
        entries.set(text, result);
      } catch (error) {
        if (!(error instanceof PaxmeshError)) throw error;
        scene.check(error.code !== 'command-rejected', `${text} was applied under an old rule`, 'operator');
        if (error.outcome === 'none') entries.set(text, null);
        throw error;
      }
    });
    scene.client('operator', async () => {
      for (let app = 2; scene.isBusy; ) {
        await pause(random.below(5000));
        const nodes = cluster.nodes.slice(0, 1 + random.below(2 * cluster.nodes.length));
        for (const node of nodes) await fleet.deploy(node, app);
        for (const { url } of cluster.nodes) {
          const signal = AbortSignal.timeout(1000);
          await fetch(`${url}/v1/groups/main/checkpoints`, { method: 'POST', signal }).catch(() => null);
        }
        await pause(random.below(2) * random.below(2 * PAUSE_MS));
        // It may be too late, even if the operator can't know that yet.
        if (random.below(2) === 0) for (const node of nodes) await fleet.deploy(node, app - 1);
        else if (nodes.length === cluster.nodes.length) app = Math.min(app + 1, NEWEST);
      }
      await pause(15_000);
      for (const node of cluster.nodes) {
        // A full node gets a new checkpoint instead of the log, and then needs an empty store to go back: see change-a-machine.md.
        const hasLostLog = story.includes(`node ${node.id} has a full disk`) && fleet.hasInstalledSinceUpgrade(node);
        const mayStop =
          (fleet.apps.get(node.id) ?? 1) < fleet.used || (hasLostLog && node.stderr.includes('with an empty store'));
        scene.check(node.isRunning || mayStop, `${node.id} does not start: ${node.stderr}`, 'operator');
      }
      story.add('operator', 'deploys a version with a correct snapshot');
      for (const node of cluster.nodes) await fleet.deploy(node, NEWEST + 1);
    });
    await scene.quiet();

    for (const { id, log } of fleet.lossy === 0 ? cluster.nodes : []) {
      // The former checkpoint would hide the fault.
      const [damage] = /.*checkpoint-damaged.*/.exec(log) ?? [];
      scene.check(damage === undefined, `${id} cannot use a checkpoint of a correct machine: ${damage}`, 'operator');
    }
    const applied = new Map<string, string>();
    for (const name of NAMES) {
      const answers = await Promise.all(
        cluster.urls.map(async (url) => (await fetch(`${url}/v1/groups/main/machines/${name}`)).text()),
      );
      scene.check(new Set(answers).size === 1, `the nodes have different states of ${name}`, 'operator');
      let rule = 1;
      for (const entry of JSON.parse(answers[0] ?? '') as readonly string[]) {
        const [text = '', version] = entry.split('@');
        scene.check(!applied.has(text), `${text} was applied twice`, 'operator');
        scene.check(Number(version) >= rule, `${entry} follows a command with version ${rule}`, 'operator');
        applied.set(text, entry);
        rule = Number(version);
      }
    }
    for (const [text, entry] of entries) {
      const found = applied.get(text) ?? null;
      scene.check(found === entry, `the state has ${found} for ${text}, but its caller got ${entry}`, 'operator');
    }
  },
  // New servers would begin with the oldest app.
  { busyMs: 90_000, skipsOperations: true, settings: () => ({ PAXMESH_VERSION_PAUSE_MS: String(PAUSE_MS) }) },
);
