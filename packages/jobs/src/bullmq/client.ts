// The parts of a client that queues use. These are interfaces, so that they fit the clients from every copy of
// `@paxmesh/client`, such as `app.paxmesh`.

interface Waiting {
  /** The node responds as soon as the answer is not null, or after this time. */
  readonly waitMs: number;
  readonly signal: AbortSignal;
  readonly read: 'local';
}

export interface ProposeOptions {
  readonly timeoutMs?: number;
  /** Keeps commands out of the log that change nothing. */
  readonly ifChanged?: boolean;
}

export interface Machine {
  propose<Result>(command: string, options: ProposeOptions): Promise<{ readonly result: Result }>;
  read<Answer>(query: string, options?: Waiting): Promise<Answer>;
}

interface Keys {
  put(key: string, value: unknown, options: { readonly ttlMs: number }): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  list<Value>(prefix: string): AsyncIterable<{ readonly value: Value }>;
}

export interface PaxmeshClient {
  machine(name: string): Machine;
  readonly kv: Keys;
  /**
   * Only the client of a node in this process has this method. The node runs the task before it stops, unless the
   * returned function was called.
   */
  beforeClose?(task: () => Promise<void>): () => void;
}
