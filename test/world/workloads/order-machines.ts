// The typed machines of the workloads in events.ts, as three apps that follow each other.
import type { AnyMachine, CommandContext } from '../../../packages/client/src/define-machine.js';
import { defineMachine, reject } from '../../../packages/client/src/index.js';

/** `edited` adds a machine and a field, and `migrated` has version 2 of all machines. */
export const APPS = { first: 1, edited: 2, migrated: 3 } as const;
export const FIRST_MACHINES: readonly string[] = ['left', 'right'];
export const MACHINES: readonly string[] = [...FIRST_MACHINES, 'extra'];
export const PREFIX = 'order/';
/** More than one instance of a rewrite takes. */
export const MIGRATED_ROWS = 2500;
const STREAMS = [`${PREFIX}a`, `${PREFIX}b`];

/** A command of a client or of a timer. */
export interface Order {
  readonly id: string;
  /** How many events it appends, to the streams in turn. At least one, so that the streams show every command that has run. */
  readonly count: number;
  /** `flaky` throws at random. */
  readonly ending: 'return' | 'reject' | 'throw' | 'flaky';
  readonly clears?: string;
  /** `ms` is a duration, or else a date. */
  readonly sets?: { readonly name: string; readonly ms: number; readonly isDate: boolean; readonly later: Order };
}

export interface OrderEvent {
  readonly machine: string;
  readonly order: Order;
  readonly part: number;
  /** The number of commands and timers that its machine had run before. */
  readonly run: number;
  readonly luck: number;
  readonly at: Pick<CommandContext, 'instanceId' | 'index' | 'timeMs' | 'wallMs' | 'version'>;
}

/** The answer to a query. */
export interface Summary {
  readonly luck: readonly (readonly [id: string, luck: number])[];
  readonly migrated: number;
}

interface State {
  /** The random number of each order that has taken effect. */
  luck: Map<string, number>;
  migrated: Set<number>;
  /** Only newer apps have it. */
  newer?: Set<string>;
}

export interface OrderHooks {
  /** Called each time an order runs. Returns its random number. */
  readonly onApply: (order: Order) => number;
  /** Returns whether a flaky order or a migration throws this time. */
  readonly fails: () => boolean;
}

export function orderMachines(app: number, { onApply, fails }: OrderHooks): readonly AnyMachine[] {
  const isEdited = app >= APPS.edited;
  const migrate = (state: State): State => {
    for (let left = MIGRATED_ROWS; left > 0; left--) state.migrated.add(state.migrated.size);
    if (fails()) throw new Error('as planned');
    return state;
  };
  return (isEdited ? MACHINES : FIRST_MACHINES).map((name) => {
    const rules = {
      name,
      initial: (): State => ({ luck: new Map(), migrated: new Set(), ...(isEdited && { newer: new Set() }) }),
      apply(state: State, order: Order, context: CommandContext): void {
        const { append, clearTimer, setTimer, instanceId, index, timeMs, wallMs, version } = context;
        const { clears, count, ending, id, sets } = order;
        const at = { instanceId, index, timeMs, wallMs, version };
        const event = { machine: name, order, run: state.luck.size, luck: onApply(order), at };
        for (let part = 0; part < count; part++) append(streamOf(part), { ...event, part } satisfies OrderEvent);
        if (clears !== undefined) clearTimer(clears);
        if (sets !== undefined) setTimer(sets.name, sets.isDate ? new Date(sets.ms) : sets.ms, sets.later);
        state.luck.set(id, event.luck);
        if (isEdited) (state.newer as Set<string>).add(id);
        if (ending === 'reject') reject('as asked');
        if (ending === 'throw' || (ending === 'flaky' && fails())) throw new Error('as asked');
      },
      query: (state: { luck: ReadonlyMap<string, number>; migrated: ReadonlySet<number> }): Summary => {
        return { luck: [...state.luck], migrated: state.migrated.size };
      },
    };
    const from = defineMachine(rules);
    return app < APPS.migrated ? from : defineMachine({ ...rules, version: 2, upgrade: { from, migrate } });
  });
}

export function streamOf(part: number): string {
  return STREAMS[part % STREAMS.length] as string;
}
