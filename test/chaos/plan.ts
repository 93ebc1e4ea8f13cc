// Draws faults from a seed. The same seed gives the same faults on every machine.
import { Random } from '../../src/core/random.js';

/** For each kind, the largest number of nodes that it affects at once. */
const NODES_MAX = {
  kill: 3,
  pause: 2,
  partition: 1,
  'one-way cut': 2,
  'full disk': 3,
  'power cut': 3,
  'lost disk': 1,
  'clock set forward': 3,
  'clock set back': 3,
  'Redis kill': 3,
  'Redis pause': 2,
  'Redis disconnect': 3,
  'full Redis': 3,
  'slow link': 3,
  'lossy link': 3,
  'cut link': 1,
  'link for small packets': 2,
  'long partition': 1,
} as const;

export type FaultKind = keyof typeof NODES_MAX;

export function faultKinds(hasRedis: boolean, hasVolumes: boolean, hasNamespaces: boolean): readonly FaultKind[] {
  return (Object.keys(NODES_MAX) as FaultKind[]).filter((kind) => {
    if (kind.includes('Redis')) return hasRedis;
    if (kind.includes('link') || kind === 'long partition') return hasNamespaces;
    if (kind === 'lost disk') return !hasRedis;
    return hasVolumes || (kind !== 'full disk' && kind !== 'power cut');
  });
}

export interface Fault {
  readonly kind: FaultKind;
  readonly nodes: readonly string[];
  /** Time between this fault and the next one, or the end of the round. */
  readonly holdMs: number;
}

const FAULTS_MAX = 3;

/** Returns the faults of each round, without end. */
export function* drawRounds(
  seed: number,
  ids: readonly string[],
  kinds: readonly FaultKind[],
): Generator<readonly Fault[], never> {
  const random = new Random(seed);
  for (;;) {
    const count = 1 + random.below(FAULTS_MAX);
    const faults = Array.from({ length: count }, (_, index) => drawFault(random, ids, kinds, index === count - 1));
    // A cluster of three only survives the loss of one disk at a time.
    const lost = faults.find(({ kind }) => kind === 'lost disk');
    yield faults.map((fault) => (fault.kind === 'lost disk' && fault !== lost ? { ...fault, kind: 'kill' } : fault));
  }
}

function drawFault(random: Random, ids: readonly string[], kinds: readonly FaultKind[], isLast: boolean): Fault {
  const kind = kinds[random.below(kinds.length)] ?? 'kill';
  const rest = [...ids];
  const count = 1 + random.below(NODES_MAX[kind]);
  const nodes = Array.from({ length: count }, () => rest.splice(random.below(rest.length), 1)).flat();
  return { kind, nodes: nodes.sort(), holdMs: Math.round(drawHoldMs(random, kind, isLast)) };
}

function drawHoldMs(random: Random, kind: FaultKind, isLast: boolean): number {
  // After this long, TCP waits many seconds before it retransmits.
  if (kind === 'long partition') return random.between(15_000, 40_000);
  // A bad link must last until connections time out.
  if (kind.includes('link')) return random.between(3000, 15_000);
  // A process needs up to two seconds to notice that its clock was set.
  if (kind.includes('clock')) return random.between(3000, 6000);
  // The last fault lasts longer than a lease.
  return isLast ? random.between(1500, 4000) : random.between(0, 1000);
}
