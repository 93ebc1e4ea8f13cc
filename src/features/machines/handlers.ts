// Finds the function of a definition for a command or a query. The replay of protocol 1 uses these, too, so their verdicts must not
// change.
import type { AnyHandlers, AnyMachine } from '../../../packages/client/src/define-machine.js';
import { asBuffer } from '../../base/bytes.js';
import { suggestion } from '../../base/nearest-name.js';
import type { Draft } from '../../state/state-machine.js';

export type { AnyHandlers };

/** Returns a definition and those that it upgrades, newest first. */
export function versionsOf(definition: AnyMachine | undefined): readonly AnyMachine[] {
  return definition === undefined ? [] : [definition, ...versionsOf(definition.upgrade?.from)];
}

/** Callers send a string as text. */
export function commandIn({ encoding, bytes }: Draft): unknown {
  const text = asBuffer(bytes).toString();
  return encoding === 'json' ? JSON.parse(text) : text;
}

/** Returns why none of the functions takes this command or query, or null. */
export function typeProblem(handlers: AnyHandlers, argument: unknown): string | null {
  if (typeof handlers === 'function') return null;
  const { type } = Object(argument);
  if (typeof type === 'string' && Object.hasOwn(handlers, type)) return null;
  const types = Object.keys(handlers);
  return `type must be one of ${types.join(', ')}${typeof type === 'string' ? suggestion(type, types) : ''}`;
}

/** The argument must have passed `typeProblem`. */
export function call(handlers: AnyHandlers, state: unknown, argument: unknown, context: object): unknown {
  if (typeof handlers === 'function') return handlers(state, argument, context);
  return handlers[(argument as { readonly type: string }).type]?.(state, argument, context);
}
