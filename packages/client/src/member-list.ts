// Keeps track of the members that aren't in the client's options, so that it can continue with them.
//
// Asking after a node is lost isn't enough, because that node may have been the last one that the client knew. And a follower sends no
// requests that could bring news. So the client also asks at short intervals while it's getting responses or waiting for one. It sends
// one such request at a time and at most one per second, however many followers it has, and none while it's idle.
import { onAbort } from './abort.js';
import { isOutage } from './errors.js';
import { clock } from './platform.js';
import type { Members } from './types.js';

/** The usual time between two requests. It also passes before the first, because many clients only live for one call. */
const EVERY_MS = 5000;
/** The time between two requests if the list is probably outdated. */
const OUTDATED_MS = 1000;
/** The time between two requests if the client can't use the members' addresses, as in a pool or behind a proxy. */
const UNUSABLE_MS = 60_000;

export interface MemberListOptions {
  /** The nodes in the client's options. */
  readonly urls: readonly string[];
  /** Returns the node that gets the client's next request. */
  readonly current: () => string;
  /** Asks one node for the members. */
  readonly read: (url: string) => Promise<Members>;
}

export class MemberList {
  /** URLs of members that are not in the options. */
  others: readonly string[] = [];
  readonly #options: MemberListOptions;
  /** The newest answer. */
  #known: Members | null = null;
  #askedAt = clock.now();
  #isAsking = false;
  #isOutdated = false;
  #isUsable = true;
  /** The node that has failed to answer the last request, or null. */
  #failed: string | null = null;
  /** One entry for each open stream, and each request that waits on a node. */
  readonly #waits = new Set<object>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(options: MemberListOptions) {
    this.#options = options;
  }

  /** Called for each response of a node. Even a removed one, which refuses calls, knows its successors. */
  responded(url: string): void {
    if (clock.now() >= this.#dueAt) void this.#ask(url);
  }

  /** Called when the client loses a node, or hears that the members have changed. */
  markOutdated(): void {
    this.#isOutdated = true;
    this.#schedule();
  }

  /** Keeps the list current until the returned function is called, or the signal fires. */
  keepCurrent(signal: AbortSignal | undefined): () => void {
    const end = (): void => {
      this.#waits.delete(end);
      if (this.#waits.size === 0) this.#schedule();
    };
    this.#waits.add(end);
    this.#isOutdated ||= this.#known === null;
    if (this.#waits.size === 1) this.#schedule();
    const forget = onAbort(signal, end);
    return () => {
      forget();
      end();
    };
  }

  remove(url: string): void {
    this.others = this.others.filter((each) => each !== url);
  }

  get #dueAt(): number {
    if (this.#isAsking) return Number.POSITIVE_INFINITY;
    if (!this.#isUsable) return this.#askedAt + UNUSABLE_MS;
    return this.#askedAt + (this.#isOutdated ? OUTDATED_MS : EVERY_MS);
  }

  #schedule(): void {
    clock.clearTimeout(this.#timer);
    if (this.#waits.size === 0 || this.#isAsking) return;
    this.#timer = clock.setTimeout(() => void this.#ask(this.#nextNode), Math.max(0, this.#dueAt - clock.now()));
    // An app can drop a stream without ending it. Only Node.js gets here.
    (this.#timer as unknown as { unref(): void }).unref();
  }

  /**
   * The node to ask for the members. After a failure, it's the next one instead of the current one, because a stream needs 15
   * seconds to notice that its node hangs, and the other nodes might be replaced in that time.
   */
  get #nextNode(): string {
    const { urls, current } = this.#options;
    const all = [...urls, ...this.others];
    return this.#failed === null ? current() : (all[(all.indexOf(this.#failed) + 1) % all.length] as string);
  }

  async #ask(url: string): Promise<void> {
    clock.clearTimeout(this.#timer);
    this.#askedAt = clock.now();
    this.#isAsking = true;
    this.#isOutdated = false;
    try {
      this.#learn(url, await this.#options.read(url));
      this.#failed = null;
    } catch (error) {
      // No caller waits for this request, so the known members stay until the next one.
      this.#failed = url;
      this.#isOutdated ||= isOutage(error);
    }
    this.#isAsking = false;
    this.#schedule();
  }

  #learn(url: string, answer: Members): void {
    const known = this.#known;
    // A node that was removed, or is catching up, has an older list.
    if (known !== null && known.gid === answer.gid && answer.version < known.version) return;
    const members = answer.pool === true ? [] : answer.members.map((member) => member.url);
    const usable = members.filter((member) => mayFollow(url, member));
    this.#known = answer;
    this.#isUsable = usable.length > 0;
    this.others = usable.filter((member) => !this.#options.urls.includes(member));
  }
}

/**
 * Returns whether the client may send its token to `member`, whose address came from a node at `url`. The connection
 * must be at least as secure as that to `url`. A URL with a path belongs to a proxy or an app, where members cannot be
 * reached directly.
 */
function mayFollow(url: string, member: string): boolean {
  return new URL(url).pathname === '/' && (member.startsWith('https:') || url.startsWith('http:'));
}
