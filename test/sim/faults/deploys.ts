// Restarts the nodes with one app after another (../node/event-machines.ts), and disturbs the rewrites that follow.
import type { NodeId } from '../../../src/core/ids.js';
import { APPS } from '../node/event-machines.js';
import type { SimNode } from '../node/node.js';
import type { FaultsOptions } from './faults.js';

/** Longer than the cluster waits for a silent runner. */
const ABANDONED_MS = 6500;
/** Enough for the switch to a version whose `migrate` throws. */
const BROKEN_MS = 1200;

export function startDeploys({ checkers, network, nodes, plan, random, time }: FaultsOptions): void {
  if (!plan.deploys) return;
  const restart = (node: SimNode): void => {
    node.crash();
    time.after(random.between(5, 300), () => node.start());
  };
  const apps = [APPS.edited, ...(random.below(2) === 0 ? [APPS.broken] : []), APPS.fixed];
  const steps = apps.flatMap((app) => nodes.map((node) => ({ node, app })));
  let resumesAt = 0;
  time.repeat(random, plan.durationMs / (2.5 * steps.length), plan.durationMs, () => {
    if (time.now < resumesAt) return;
    const [step] = steps;
    if (step === undefined) return;
    const isRollback = random.next() < 0.15;
    const node = isRollback ? (nodes[random.below(nodes.length)] as SimNode) : step.node;
    node.app = isRollback ? Math.max(APPS.first, node.app - 1) : step.app;
    if (isRollback) steps.push({ node, app: APPS.fixed });
    else steps.shift();
    if (step.app === APPS.broken && steps[0]?.app === APPS.fixed) resumesAt = time.now + BROKEN_MS;
    restart(node);
  });

  // A rewrite only takes milliseconds, so faults at random times would rarely meet it.
  const disturb = (runner: NodeId): void => {
    if (time.now >= plan.durationMs || random.next() >= 0.15) return;
    time.after(random.between(0, 3), () => {
      if (time.now >= plan.durationMs) return;
      const node = nodes.find(({ id }) => id === runner) as SimNode;
      const ms = random.below(2) === 0 ? random.between(50, 1500) : ABANDONED_MS;
      const fault = random.below(4);
      if (fault === 0) node.pause(ms);
      else if (fault === 1) network.isolate(runner, ms, true);
      else restart(fault === 2 ? node : (nodes[random.below(nodes.length)] as SimNode));
    });
  };
  for (const { model } of checkers) model.events.rewrites.onProgress = disturb;
}
