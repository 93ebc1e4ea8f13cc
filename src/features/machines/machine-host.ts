// What the commands, queries and migrations of one machine share: its rules, its rows, its indexes and its warnings.
import type { FeatureContext } from '../../state/built-in-machine.js';
import { WrongReturn } from '../../state/state-machine.js';
import { MachineIndexes } from './indexes/machine-indexes.js';
import { stepTo } from './objects/encoder.js';
import { Overlays } from './objects/overlay.js';
import { finish, type SavedTables, save } from './objects/save.js';
import { type Host, Session, storedKeyOf } from './objects/session.js';
import type { Catalog, Head } from './rows/catalog.js';
import type { Row } from './rows/row-table.js';
import { lengthOfStored, tableTagOf } from './rows/stored-value.js';
import type { Rules } from './rules.js';
import { type Interrupter, interrupter, isAppRunning } from './time-limit.js';

/** What a session has changed, in the form in which the real tables get it. */
export interface Saved extends SavedTables {
  readonly session: Session;
  readonly layout: Head;
}

/** Only tests and simulations set these. */
export interface MachineHooks {
  readonly interrupter?: Interrupter;
  /** A timer has no caller that would get its error. */
  readonly timerFailed?: (machine: string, timer: string, error: unknown) => void;
  /** Gets each warning that the node logs. */
  readonly warned?: (machine: string, detail: string) => void;
}

export const LARGE_ROW_LENGTH = 64 * 1024;
const WARNINGS_MAX = 100;

export class MachineHost implements Host {
  readonly name: string;
  readonly catalog: Catalog;
  /** By version, newest first. */
  readonly rules: ReadonlyMap<number, Rules>;
  readonly newest: Rules;
  readonly interrupter: Interrupter;
  readonly hooks: MachineHooks;
  readonly indexes: MachineIndexes;
  readonly #group: FeatureContext;
  readonly #warned = new Set<string>();
  /** The last list of declared fields that had all those of the running rules. */
  #completeFields: readonly string[] | null = null;
  /** The logger must not be interrupted, so a warning from under the time limit waits here. */
  readonly #pendingWarnings: [name: string, detail: string][] = [];

  constructor(rules: ReadonlyMap<number, Rules>, catalog: Catalog, group: FeatureContext, hooks: MachineHooks) {
    this.rules = rules;
    [this.newest] = [...rules.values()] as [Rules];
    this.name = this.newest.definition.name;
    this.catalog = catalog;
    this.#group = group;
    this.hooks = hooks;
    this.interrupter = hooks.interrupter ?? interrupter;
    this.indexes = new MachineIndexes(this, group.tables.work.now);
  }

  /** The version that the state has, or 0 before its first command. */
  get used(): number {
    return this.catalog.heads.get(this.name)?.version ?? 0;
  }

  /** The rules for the state, or undefined if this node lacks them. */
  get running(): Rules | undefined {
    return this.rules.get(this.used || this.newest.version);
  }

  /** Says why `running` is undefined. */
  get lack(): string {
    const advice =
      this.used > this.newest.version ? 'deploy an app that has it' : 'add that definition as upgrade.from';
    return `machine ${this.name} has the state of version ${this.used}, which this node lacks; ${advice}`;
  }

  overlays(): Overlays {
    return new Overlays(this.catalog, this.name);
  }

  /** Returns quickly whether `complete` would have nothing to do. It can be false although that is so. */
  get isComplete(): boolean {
    const head = this.catalog.heads.get(this.name);
    return head !== undefined && head.version > 0 && head.declared === this.#completeFields;
  }

  /** Creates the state, or adds the fields that a deploy has added to `initial`. Returns null if there's nothing to do. */
  complete(overlays: Overlays, { definition, version, fields }: Rules): Saved | null {
    const { declared, isWhole, version: used } = overlays.layout;
    const known = new Set(declared);
    const missing = fields.filter((field) => !known.has(field));
    if (used > 0 && (isWhole || missing.length === 0)) {
      this.#completeFields = declared;
      return null;
    }
    if (used === 0) {
      const [fields, shared, timers] = [overlays.create().id, overlays.create().id, overlays.create().id];
      overlays.layout = { ...overlays.layout, fields, shared, timers };
    }
    overlays.layout = { ...overlays.layout, version, declared: [...declared, ...missing] };
    const [session, initial] = [new Session(overlays, this), definition.initial()];
    if (used === 0) finish(session.assign(initial));
    else
      for (const field of missing)
        if (session.fields.row(field) === undefined) session.fields.set(field, initial[field]);
    return this.save(session);
  }

  /** Throws WrongReturn. */
  save(session: Session): Saved {
    const { added, removed } = finish(save(session));
    return { session, added, removed, layout: session.overlays.layout };
  }

  /** Repeats the changes in the real tables. No function of the app may be running. */
  commit({ session, added, removed, layout }: Saved, lengthMax = Number.POSITIVE_INFINITY): void {
    const changes = { writes: session.writes, added, removed, layout };
    this.catalog.commit(changes, (table, row) => this.checkSize(session, table, row, lengthMax));
  }

  /** Called for each row that is written. Beyond `lengthMax`, its command is refused, or it grew in steps and had its warning. */
  checkSize(session: Session, table: number, { name, value }: Row, lengthMax = Number.POSITIVE_INFINITY): void {
    const length = lengthOfStored(value);
    if (length <= LARGE_ROW_LENGTH || length > lengthMax) return;
    if (this.#warned.has(`row ${table} ${name}`) || this.#warned.has(`table ${table}`)) return;
    const { fields, shared } = session;
    const field =
      table === fields.overlay.id ? undefined : [...fields.overlay].find(({ value }) => tableTagOf(value)?.v === table);
    const row = field && session.placeOfField(field.name) + stepTo(storedKeyOf(name));
    const place = row ?? session.placeOf(table === shared.overlay.id ? shared : fields, name);
    const advice = 'move its large collection into a Map or a Set at the top of the state, with an entry for each item';
    const detail = `${place} is larger than 64 KB, and each command that reads it pays for all of it; ${advice}`;
    this.warn(field === undefined ? `row ${table} ${name}` : `table ${table}`, 'large-row', detail);
  }

  /** Throwing from a callback would end the process, so that only gets a warning. */
  usedLate(): void {
    const problem = 'uses the state or the context after its function has returned';
    if (isAppRunning()) throw new WrongReturn(`it ${problem}; don't keep them in a variable`);
    this.warn('late', 'late-call', `a callback ${problem}, which has no effect`);
  }

  /** Logs a warning. One with a subject is only logged once. */
  warn(subject: string | null, name: string, detail: string): void {
    if (subject !== null && (this.#warned.has(subject) || this.#warned.size === WARNINGS_MAX)) return;
    if (subject !== null) this.#warned.add(subject);
    this.#pendingWarnings.push([name, detail]);
    if (!isAppRunning()) this.flushWarnings();
  }

  flushWarnings(): void {
    for (const [name, detail] of this.#pendingWarnings.splice(0)) {
      this.#group.warn(name, { machine: this.name, detail });
      this.hooks.warned?.(this.name, detail);
    }
  }
}

/** Says what to do about the errors of built-in functions that only take a real Map, Set or object. */
export function explained(error: unknown): unknown {
  const { name, message } = Object(error);
  const isOfView =
    name === 'DataCloneError' || (name === 'TypeError' && /^Method (Map|Set).* incompatible receiver/.test(message));
  if (!isOfView) return error;
  const advice = 'copy a Map or a Set of the state with new Map or new Set first, and the state itself field by field';
  return new WrongReturn(`${name === 'TypeError' ? message : 'structuredClone has failed'}; ${advice}`, {
    cause: error,
  });
}
