// Creates a consumer for `consume`, once for each history of the group.
//
// With `from: 'now'`, a value that the app appends after its call must not overtake the creation, so the client's commands wait at a gate
// until the start is fixed. They can't wait until the consumer exists, because on a full store that only happens after the app has deleted
// something. So the end of the log is read first, which works on a full store, and every attempt starts the consumer there. The gate makes
// its own attempts, because `consume` pauses for up to a minute after an error.
import type { Connection } from './connection.js';
import { type ConsumerStart, JSON_BODY, lastInstance } from './consumer.js';
import { isOutage } from './errors.js';
import type { Requests } from './requests.js';
import { pause } from './time.js';

export type ConsumerRequests = Requests & Pick<Connection, 'addGate'>;

export interface NewConsumer {
  readonly streamPrefix: string | undefined;
  readonly machines: readonly string[] | undefined;
  readonly partitions: number;
  readonly from: ConsumerStart | undefined;
}

export interface CreationOptions {
  readonly name: string;
  readonly wanted: NewConsumer;
  readonly stop: AbortSignal;
  /** Called with the error of each attempt. */
  readonly failed: (error: unknown) => void;
}

const RETRY_MS = 100;

export class ConsumerCreation {
  readonly #requests: ConsumerRequests;
  readonly #options: CreationOptions;
  /**
   * The history in which the consumer was created. After a restore, it must be created again, because the backup might predate
   * it.
   */
  #gid: string | null | undefined;
  #running: Promise<void> | null = null;
  /** A deleted consumer is never created again, because it would repeat all its writes. */
  #wasDeleted = false;
  /** What `from: 'now'` means for this call, once it's known. */
  #now: { readonly gid: string | null; readonly instance: number } | null = null;
  /** Null if no commands wait for the start. */
  #removeGate: (() => void) | null;

  constructor(requests: ConsumerRequests, options: CreationOptions) {
    this.#requests = requests;
    this.#options = options;
    this.#removeGate = options.wanted.from === 'now' ? requests.addGate(() => this.#mayPass()) : null;
  }

  /** Resolves when the consumer exists, or did before it was deleted. */
  async ensure(): Promise<void> {
    if (this.#gid === this.#requests.nodes.gid || this.#wasDeleted) return;
    this.#running ??= this.#create().finally(() => (this.#running = null));
    await this.#running;
  }

  /** Called when a node doesn't know the consumer. */
  notFound(): void {
    this.#wasDeleted ||= this.#gid === this.#requests.nodes.gid;
  }

  /** Called when `consume` ends. An attempt that commands are waiting for is finished first. */
  async close(): Promise<void> {
    await this.#running?.catch(() => undefined);
    this.#openGate();
  }

  async #create(): Promise<void> {
    const { name, wanted, stop, failed } = this.#options;
    const { nodes } = this.#requests;
    // While commands wait at the gate, `stop` must not abort the creation: if the app appends a value and stops, its next run
    // must still get that value.
    const options = { signal: this.#removeGate === null ? stop : undefined };
    let { from } = wanted;
    if (from === 'now') {
      if (this.#now?.gid !== nodes.gid)
        this.#now = { instance: (await lastInstance(this.#requests, options, failed)) + 1, gid: nodes.gid };
      from = this.#now.instance;
    }
    // The instance must not be used in another history.
    const query = { name, ...(this.#now?.gid && { gid: this.#now.gid }) };
    const request = {
      method: 'PUT',
      path: '/consumers',
      headers: JSON_BODY,
      body: JSON.stringify({ ...wanted, from }),
    } as const;
    const attemptFailed = (error: unknown): void => {
      failed(error);
      this.#openGate();
    };
    await this.#requests.send({ ...request, query, failed: attemptFailed }, options);
    this.#gid = nodes.gid;
    this.#openGate();
  }

  /** Holds commands back during an outage. After a refusal, such as for a wrong token, they pass and get their own errors. */
  #mayPass(): Promise<boolean> {
    return this.ensure().then(
      () => true,
      (error: unknown) => !isOutage(error) || pause(RETRY_MS).then(() => false),
    );
  }

  #openGate(): void {
    this.#removeGate?.();
    this.#removeGate = null;
  }
}
