// A test node with one machine, whose commands and queries are functions that a test passes in.
import type { TestContext } from 'node:test';
import { type CommandContext, defineMachine } from 'paxmesh';
import { createTestNode } from '../../../src/test.js';

// biome-ignore lint/suspicious/noExplicitAny: tests do to the state what its type would forbid.
export type Script = (state: any, context: CommandContext) => unknown;

export async function scripted(t: TestContext, initial: () => object, more: object = {}) {
  const scripts: Script[] = [];
  const run = (state: object, at: number, context: unknown) => scripts[at]?.(state, context as CommandContext) as null;
  const definition = defineMachine({ name: 'm', initial, apply: run, query: run, ...more });
  const node = await createTestNode({ machines: [definition] });
  t.after(() => node.close());
  const machine = node.machine('m');
  const idOf = (script: Script): number => scripts.push(script) - 1;
  return {
    node,
    idOf,
    apply: async (script: Script): Promise<unknown> => (await machine.propose(idOf(script))).result,
    read: (script: Script): Promise<unknown> => machine.read(idOf(script)),
  };
}
