// This node's copy of a group, as shared objects use it. A group other than `main` comes to the node when the app asks for
// it, and can leave when the app no longer needs it.
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from 'node:timers';
import { setTimeout as pause } from 'node:timers/promises';
import {
  type GroupApi,
  type Host,
  type InstanceId,
  MAIN,
  type Millis,
  type NewCommand,
  PaxmeshError,
  type ReadyCheck,
} from 'paxmesh/feature';
import { namesPath, type Path } from './state/paths.js';
import { memberOf } from './state/rows.js';
import { type SharedReader, sharedIn } from './state/shared-objects.js';
import { UNKNOWN } from './update/parts.js';

const POLL_MS = 20;

/** What shared objects use of their group. */
export interface SharedGroup {
  /** See GroupApi. */
  readonly process?: string | undefined;
  readonly reader: GroupApi['reader'];
  readonly log: Pick<GroupApi['log'], 'applied' | 'waitUntil'>;
  readonly proposals: {
    submit(
      command: NewCommand,
      options: { readonly timeoutMs: Millis; readonly isSystem: true; readonly process: string | undefined },
    ): Promise<{ readonly instanceId: InstanceId }>;
  };
  readonly machines: Pick<GroupApi['machines'], 'failure'> & {
    query(name: string, question: unknown, options: { readonly timeoutMs: Millis }): Promise<unknown>;
  };
}

/** What shared objects use of their node. */
export interface NodeAround extends Pick<Host, 'use' | 'usability' | 'closing' | 'messages'> {
  localGroup(name: string): SharedGroup;
}

/** Called with the paths that an update has changed, or with null if anything may have. */
export type Listener = (changed: readonly Path[] | null) => void;

export class GroupCopy {
  readonly closing: AbortSignal;
  readonly #name: string;
  readonly #node: NodeAround;
  readonly #listeners = new Set<Listener>();
  /**
   * The reader that calls the listeners. A group that has left this node and come back has another one. `paused`: the
   * app has stopped using the group, so changes may have been missed.
   */
  #following: { readonly reader: SharedReader; readonly forget: () => void } | 'not-yet' | 'paused' = 'not-yet';
  #version = 0;
  /** Number of holders that keep the group on this node: see `hold`. */
  #holders = 0;
  readonly #collected = new FinalizationRegistry<null>(() => this.#holders--);
  /** Whether the app has used the group since the last `renew`. */
  #isUsed = false;
  /** Whether the node has ever been usable. */
  #hasStarted = false;

  constructor(name: string, node: NodeAround) {
    this.closing = node.closing;
    this.#name = name;
    this.#node = node;
  }

  /** Returns the group. Throws if the node doesn't have it, and then begins to copy it if other nodes do. */
  use(): SharedGroup {
    this.#isUsed = true;
    return this.#node.localGroup(this.#name);
  }

  /**
   * Like `use`, but also throws catching-up until the objects are known, and halted if they are wrong. `name`: an object
   * that can be read if the store of this node has it. If not, another server may have changed it.
   */
  useLoaded(name?: string): SharedGroup {
    const hasStarted = this.#checkStarted();
    if (hasStarted || (name !== undefined && this.#node.usability === 'stored')) {
      const group = this.use();
      const { failure } = group.machines;
      if (failure !== null) throw failure;
      if (hasStarted || memberOf(sharedIn(group).root, String(name)) !== undefined) return group;
    }
    throw new PaxmeshError('catching-up', `${name ?? 'shared objects'} ${UNKNOWN}`);
  }

  /** Asks for the group, and returns whether the app no longer has to wait: the node has read it, or there is none. */
  load(): boolean {
    return this.#checkStarted() && !this.#startCopying();
  }

  /** Resolves when this node has read the log of the group, shuts down, or has no such group. */
  async untilLoaded(withinMs = Number.POSITIVE_INFINITY): Promise<void> {
    const until = performance.now() + withinMs;
    while (!this.closing.aborted && !this.load() && performance.now() < until) {
      await pause(POLL_MS, undefined, { ref: false });
    }
  }

  /** Keeps the group on this node until `holder` is garbage-collected. */
  hold(holder: object): void {
    if (this.#name === MAIN) return;
    this.#holders += 1;
    this.#collected.register(holder, null);
    this.#startCopying();
  }

  /** Must be called regularly. Keeps the group on this node if the app needs it, or has used it since the last call. */
  renew(): void {
    if (this.#name === MAIN) return;
    // Listeners get the changes of a group that has come back.
    const group = this.#listeners.size > 0 && this.#checkStarted() ? this.#tryUse() : null;
    if (group !== null && !(group instanceof PaxmeshError)) this.follow(group);
    if (this.#isUsed || this.#isNeeded) this.#node.use?.(this.#name);
    else if (typeof this.#following === 'object') {
      this.#following.forget();
      this.#following = 'paused';
    }
    this.#isUsed = false;
  }

  /** Returns a check that fails if the app needs the group, and can't read it yet. */
  checks(): readonly ReadyCheck[] {
    if (!this.#isNeeded || !this.#startCopying()) return [];
    const detail = `this server is still copying the group ${this.#name}`;
    return [{ name: `${this.#name}/objects`, ok: false, code: 'catching-up', detail }];
  }

  /** See ObjectSource. */
  readVersion(): number {
    this.#isUsed = true;
    if (this.#following === 'paused') this.follow(this.useLoaded());
    return this.#version;
  }

  /** Calls the listener after each update. Returns a function that ends that. */
  listen(listener: Listener): () => void {
    this.follow(this.use());
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Resolves after the next update, or after this time. */
  nextChange(withinMs: Millis): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        forget();
        resolve();
      };
      const forget = this.listen(end);
      const timer = setTimeout(end, withinMs);
    });
  }

  /** Lets the listeners and the version follow this group from now on. */
  follow(group: SharedGroup): void {
    const reader = sharedIn(group);
    const before = this.#following;
    if (typeof before === 'object') {
      if (before.reader === reader) return;
      before.forget();
    }
    this.#following = { reader, forget: reader.listen((changed) => this.#notify(changed)) };
    if (before !== 'not-yet') this.#notify(null);
  }

  #notify(changed: readonly Path[] | null): void {
    // Storing an object for the first time counts, too: until then, references show parts of its initial value.
    if (changed === null || changed.includes(namesPath(''))) this.#version += 1;
    for (const listener of this.#listeners) listener(changed);
  }

  /** Whether the app can read at any moment, without waiting first. */
  get #isNeeded(): boolean {
    return this.#holders > 0 || this.#listeners.size > 0;
  }

  #checkStarted(): boolean {
    this.#hasStarted ||= this.#node.usability === 'yes';
    return this.#hasStarted;
  }

  /** Lets the node copy the group if only others have it. Returns whether it's still doing that. */
  #startCopying(): boolean {
    if (this.#name === MAIN) return false;
    const group = this.#tryUse();
    return group instanceof PaxmeshError && group.code === 'catching-up';
  }

  #tryUse(): SharedGroup | PaxmeshError {
    try {
      return this.use();
    } catch (error) {
      if (error instanceof PaxmeshError) return error;
      throw error;
    }
  }
}
