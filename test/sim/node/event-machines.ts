// The simulator's machines from `defineMachine`, which run scripts (scripts.ts) and share streams. A node gets the code of one app.
import {
  type AnyMachine,
  type CommandContext,
  defineMachine,
  reject,
} from '../../../packages/client/src/define-machine.js';
import {
  change,
  eventOf,
  hasEvents,
  initialState,
  migrate,
  PLAIN,
  resultOf,
  type Script,
  type ScriptState,
  sumOf,
} from './scripts.js';

/** In the order of their deploys. */
export const APPS = {
  first: 1,
  /** Edits a rule, and adds the machine `extra`, the command `mark` and the field `marks`. */
  edited: 2,
  /** Has version 2 of `left`, whose `migrate` throws at the end. */
  broken: 3,
  fixed: 4,
} as const;

export const [VERSIONED, ADDED] = ['left', 'extra'];
export const FIRST_MACHINES: readonly string[] = [VERSIONED, 'right'];
export const EVENT_MACHINES: readonly string[] = [...FIRST_MACHINES, ADDED];

const OVERFLOW_LENGTH = 2 * 1024 * 1024;

export interface Chance {
  readonly luck: () => number;
  /** Returns whether a flaky script throws this time. */
  readonly fails: () => boolean;
}

export function eventMachines(app: number, chance: Chance): readonly AnyMachine[] {
  const isEdited = app >= APPS.edited;
  const run = (state: ScriptState, script: Script, context: CommandContext): unknown => {
    const variant = hasEvents(script) ? { luck: chance.luck(), increment: isEdited ? 100 : 1 } : PLAIN;
    const { append, clearTimer, setTimer, version, wallMs } = context;
    for (const step of script.steps) {
      if (step.op === 'append')
        append(step.stream, eventOf(step.text, state, version, variant), step.metadata && { metadata: step.metadata });
      else if (step.op === 'clear') clearTimer(step.name);
      else if (step.op === 'set') setTimer(step.name, step.isDate ? new Date(wallMs + step.ms) : step.ms, step.later);
    }
    change(state, script, variant);
    const { ending } = script;
    if (ending === 'reject') reject('as asked');
    if (ending === 'throw' || (ending === 'flaky' && chance.fails())) throw new Error('as asked');
    return ending === 'overflow' ? 'x'.repeat(OVERFLOW_LENGTH) : resultOf(state, script, version);
  };
  const rules = {
    initial: (): ScriptState => (isEdited ? { ...initialState(), marks: new Set() } : initialState()),
    apply: { run, ...(isEdited && { mark: run }) } as { run: typeof run },
    query: (state: unknown) => sumOf(state as ScriptState),
  };
  const migrated = (state: ScriptState): ScriptState => {
    const next = migrate(state);
    if (app === APPS.broken) throw new Error('as planned');
    return next;
  };
  return (isEdited ? EVENT_MACHINES : FIRST_MACHINES).map((name) => {
    const from = defineMachine({ name, ...rules });
    if (name !== VERSIONED || app < APPS.broken) return from;
    return defineMachine({ name, ...rules, version: 2, upgrade: { from, migrate: migrated } });
  });
}

/** Returns whether this app can run a script while its machine has this version. */
export function canRun(app: number, machine: string, version: number, { type }: Script): boolean {
  if (version > 1) return app >= APPS.broken;
  return app >= APPS.edited || (machine !== ADDED && type === 'run');
}
