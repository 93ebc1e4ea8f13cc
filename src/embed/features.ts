// What a feature can add to a node inside an app, as a plugin does to Fastify: members for the node and its groups, and hooks.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Millis } from '../core/ids.js';
import type { GroupApi } from '../engine/api.js';
import type { ReadyCheck } from '../engine/views.js';
import type { Feature as NodeFeature } from '../features/feature.js';
import type { Upgrade } from '../http/upgrade.js';
import type { BuiltInMachine } from '../state/built-in-machine.js';
import type { InProcessClients } from './in-process.js';

export interface Feature<Machine extends BuiltInMachine = BuiltInMachine> extends NodeFeature<Machine> {
  /** Called for each node inside an app, before its store is open. */
  embed?(host: Host): Embedded;
}

/**
 * Whether the app can use the node. `stored`: it can read what the store has, which other servers may have changed since.
 * `never`: the node needs a restart.
 */
export type Usability = 'yes' | 'stored' | 'not-yet' | 'never';

/** The node, as a feature uses it. */
export interface Host {
  readonly usability: Usability;
  /** Fires when the node shuts down. */
  readonly closing: AbortSignal;
  readonly timeoutMs: Millis;
  readonly clients: InProcessClients;
  /** Throws if the node does not have the group. */
  localGroup(name: string): GroupApi;
}

/** A feature on one node. */
export interface Embedded {
  /** Called when the app gets its node. Returns the members that it adds to `NodeDecorations`. */
  decorateNode?(): object;
  /** Returns the members that it adds to `GroupDecorations`. */
  decorateGroup?(name: string): object;
  /** WebSockets that the app's routes must answer, like any other request. */
  readonly upgrades?: {
    has(request: IncomingMessage): boolean;
    responseFor(request: IncomingMessage, upgrade: Upgrade): ServerResponse;
  };
  /** Returns more requirements for `readiness()`. */
  checks?(): readonly ReadyCheck[];
  /** Called before the server stops. */
  leave?(): void;
  /** Resolves when its work is done. A test node waits for that before it moves its clock. */
  settle?(): Promise<void>;
}

// biome-ignore lint/suspicious/noEmptyInterface: packages declare its members.
export interface NodeDecorations {}
// biome-ignore lint/suspicious/noEmptyInterface: packages declare its members.
export interface GroupDecorations {}

export function embed(features: readonly Feature[], host: Host): readonly Embedded[] {
  return features.flatMap((feature) => feature.embed?.(host) ?? []);
}
