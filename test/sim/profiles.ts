// The profiles of the simulator. A seed selects one of them. `swarm` leaves everything to chance; the others fix what a rare
// fault needs and leave the rest to chance.
import type { Random } from '../../src/core/random.js';
import { drawPlan as drawSwarm, type Plan } from './plan.js';

type Draw = (swarm: Plan, random: Random) => Plan;

/** More than two checkpoint blocks. */
const BALLAST = 520 * 1024;

const withStandbys: Draw = (swarm, random) => ({
  ...swarm,
  nodes: random.next() < 0.3 ? 1 : 3,
  spares: 2 + random.below(2),
  joins: true,
  goneMs: random.between(200, 600),
  durationMs: random.between(3000, 5000),
  heals: random.next() < 0.5,
  leaseMs: 1000,
  clients: 1 + random.below(2),
  thinkMs: random.between(30, 120),
  crashEveryMs: random.between(300, 1500),
  drainEveryMs: random.between(300, 1000),
  drainMs: 2000,
  stormEveryMs: 0,
  restartAllEveryMs: 0,
});

// Clients read from nodes that haven't received anything for a while, as other nodes commit and leases expire.
const staleReads: Draw = (swarm, random) => ({
  ...swarm,
  ...stateClients(random),
  nodes: random.next() < 0.7 ? 3 : 5,
  groups: 1,
  durationMs: random.between(2500, 5000),
  leaseMs: 1000,
  localShare: 0.5,
  isolateEveryMs: random.between(300, 900),
  muteEveryMs: random.below(2) === 0 ? random.between(600, 1500) : 0,
  deafEveryMs: random.between(400, 1200),
  pauseEveryMs: random.between(500, 1500),
  driftEveryMs: random.between(500, 2000),
  drift: 0.05,
});

/** Streams among changes of keys, with pages of a few values. Other faults are often rare, because cycles need a log that grows. */
const withStreams: Draw = (swarm, random) => {
  const base = shortLog(quiet(swarm), random);
  const isRough = random.below(4) === 0;
  const takesTurns = random.below(2) === 0;
  return {
    ...base,
    ...(isRough
      ? {}
      : { crashBeforeSave: 0, crashAfterSave: 0, saveFailsBefore: 0, saveFailsAfter: 0, crashAtBlock: 0 }),
    ...movingValues(random),
    nodes: 3,
    clients: 3,
    thinkMs: random.between(20, 60),
    localShare: 0.8,
    leaseMs: 1000,
    subscribers: 1,
    heals: random.next() < 0.3,
    durationMs: random.between(2000, 3500),
    keepInstances: 6 + random.below(12),
    ballast: 0,
    turnMs: takesTurns ? random.between(700, 1500) : 0,
    isolateEveryMs: takesTurns ? 0 : random.between(1500, 4000),
    crashEveryMs: random.below(2) === 0 ? random.between(1000, 3000) : 0,
    interruptsCopy: random.below(3) === 0 ? 0.5 : 0,
  };
};

const WITHOUT_EVENTS = {
  swarm: (swarm, random) => ({
    ...swarm,
    fullDiskEveryMs: random.next() < 0.2 ? random.between(500, 2500) : 0,
    powerCutEveryMs: random.next() < 0.15 ? random.between(800, 3000) : 0,
  }),
  'crash-inside-save': (swarm, random) => ({
    ...swarm,
    nodes: 3,
    crashBeforeSave: random.between(0.005, 0.04),
    crashAfterSave: random.between(0.005, 0.04),
    saveFailsBefore: random.between(0, 0.02),
    saveFailsAfter: random.between(0, 0.02),
  }),
  // Every node proposes for itself while frames are lost, so acceptors hold votes of different ballots.
  'five-nodes': (swarm, random) => ({
    ...swarm,
    nodes: 5,
    groups: 1,
    durationMs: random.between(1500, 3000),
    clients: 3 + random.below(3),
    thinkMs: random.between(10, 60),
    localShare: random.next() < 0.7 ? 1 : 0.1,
    isolateEveryMs: random.between(300, 900),
    loss: random.between(0.02, 0.3),
  }),
  'lease-and-drift': (swarm, random) => ({
    ...swarm,
    nodes: random.below(2) === 0 ? 3 : 5,
    groups: 1,
    durationMs: 16_000,
    clients: 1,
    thinkMs: 400,
    drift: 0.05,
    driftEveryMs: 1500,
    isolateEveryMs: random.between(1200, 3000),
    pauseEveryMs: random.between(1500, 4000),
    crashEveryMs: random.between(2000, 6000),
    drainEveryMs: random.below(2) === 0 ? random.between(1000, 4000) : 0,
  }),
  'duelling-proposers': (swarm, random) => ({
    ...swarm,
    nodes: 3,
    clients: 3,
    thinkMs: 3,
    localShare: 1,
    durationMs: 1500,
    oneWayEveryMs: random.between(200, 600),
  }),
  'lagging-learner': (swarm, random) => ({
    ...swarm,
    nodes: 3,
    clients: 3,
    thinkMs: 8,
    isolateEveryMs: 700,
    durationMs: 3000,
    falseChecksums: random.between(0, 0.3),
  }),
  'idle-then-restart-all': (swarm, random) => ({
    ...swarm,
    durationMs: 9000,
    quietFromMs: 2500,
    restartAllEveryMs: random.between(1200, 2500),
    heals: true,
  }),
  'wild-network': (swarm, random) => ({
    ...swarm,
    wild: true,
    loss: random.between(0.02, 0.15),
    jitterMs: random.between(1, 20),
    localShare: random.between(0.3, 1),
  }),
  'failing-store': (swarm, random) => ({
    ...swarm,
    saveFailsBefore: random.between(0.005, 0.05),
    saveFailsAfter: random.between(0.005, 0.05),
    storeDownEveryMs: 1200,
  }),
  liveness: (swarm) => ({ ...swarm, durationMs: 2500, heals: true }),
  'wiped-node': (swarm, random) => ({
    ...swarm,
    nodes: random.next() < 0.7 ? 3 : 5,
    durationMs: 3000,
    wipeEveryMs: random.between(20, 300),
    isolateEveryMs: random.between(200, 1000),
    localShare: 0.5,
  }),
  // A draining node is heard but receives nothing, so others may see that it released the lease before it does.
  'lease-given-back': (swarm, random) => ({
    ...swarm,
    nodes: 3,
    groups: 1,
    durationMs: 10_000,
    leaseMs: 3000,
    clients: 1,
    thinkMs: 300,
    drainEveryMs: random.between(700, 1500),
    drainMs: 2500,
    deafDrains: 0.7,
  }),
  // Lagging nodes forward commands, crash, and receive the answers in their next process.
  'restarted-forwarder': (swarm, random) => ({
    ...swarm,
    nodes: 3,
    groups: 1,
    durationMs: 3000,
    clients: 3 + random.below(3),
    thinkMs: random.between(5, 20),
    localShare: 0,
    delayMs: random.between(1, 10),
    saveMs: random.between(1, 10),
    echoes: true,
    isolateEveryMs: random.between(300, 900),
    crashEveryMs: random.between(60, 250),
  }),
  // A node without a vote depends on what others tell it, and for a while its requests are lost.
  'muted-learner': (swarm) => ({
    ...swarm,
    nodes: 3,
    groups: 1,
    durationMs: 5000,
    heals: true,
    thinkMs: 80,
    crashEveryMs: 0,
    stormEveryMs: 0,
    restartAllEveryMs: 0,
    wipeEveryMs: 200,
    muteEveryMs: 600,
  }),
  // One node stays dead, or two never connect again. Rival proposers make ballots collide.
  scarred: (swarm, random) => ({
    ...swarm,
    nodes: random.next() < 0.8 ? 3 : 5,
    durationMs: 1500,
    heals: true,
    permanentFault: random.below(2) === 0 ? 'dead-node' : 'cut-pair',
    // A node that hears of new entries only through the reports of others is behind the group's time.
    thinkMs: 10,
    localShare: 0.7,
    oneWayEveryMs: random.between(200, 600),
  }),
  'members-at-random': (swarm, random) => ({
    ...changingMembers(swarm, random),
    nodes: [1, 3, 3, 3, 4, 5][random.below(6)] ?? 3,
    crashBeforeSave: 0,
    crashAfterSave: 0,
  }),
  'wiped-and-readmitted': (swarm, random) => ({
    ...changingMembers(swarm, random),
    nodes: random.next() < 0.7 ? 3 : 5,
    spares: 1,
    durationMs: random.between(2500, 4000),
    wipeEveryMs: random.between(150, 500),
    readmits: random.between(0, 0.6),
    stormEveryMs: 0,
    restartAllEveryMs: 0,
  }),
  // Voters are away for long, or stop in an orderly way, and others stand by.
  standbys: withStandbys,
  // The same, and one node keeps its connections while its disk fails.
  'broken-disks': (swarm, random) => ({
    ...withStandbys(swarm, random),
    groups: 1,
    durationMs: random.between(1000, 3000),
    heals: true,
    permanentFault: 'dead-disk',
    storeDownEveryMs: random.between(300, 1500),
  }),
  // New members are connected, but receive nothing or are not heard, so they do not catch up.
  'slow-newcomers': (swarm, random) => ({
    ...changingMembers(swarm, random),
    nodes: 3,
    spares: 3,
    membersEveryMs: random.between(100, 250),
    muteEveryMs: random.between(300, 800),
    isolateEveryMs: random.between(300, 800),
    wipeEveryMs: random.below(2) === 0 ? random.between(200, 600) : 0,
    crashEveryMs: 0,
    stormEveryMs: 0,
    restartAllEveryMs: 0,
    thinkMs: random.between(15, 50),
  }),
  // Slow links, and masters that send but receive nothing: others may go by another lease than the master knows.
  'lease-at-random': (swarm, random) => ({
    ...swarm,
    nodes: random.below(2) === 0 ? 3 : 5,
    groups: 1,
    durationMs: 6000,
    heals: random.next() < 0.1,
    leaseMs: 1000,
    clients: 1,
    thinkMs: 300,
    subscribers: 0,
    drift: 0.05,
    driftEveryMs: random.between(500, 2000),
    masterEveryMs: random.between(150, 900),
    isolateEveryMs: random.between(1500, 4000),
    delayMs: random.next() < 0.6 ? random.between(10, 50) : swarm.delayMs,
    deafEveryMs: random.between(400, 1200),
  }),
  'doubled-process': (swarm, random) => ({
    ...swarm,
    nodes: 3,
    groups: 1,
    durationMs: random.between(2000, 3500),
    heals: random.next() < 0.3,
    saveMs: random.between(0.2, 4),
    storeDownEveryMs: 0,
    doubleEveryMs: random.between(250, 900),
    masterEveryMs: random.below(2) === 0 ? random.between(300, 900) : 0,
  }),
  // Replicas without an engine; see churn/churn.ts, which draws its own plan.
  'membership-churn': (swarm) => swarm,
  'state-machines': (swarm, random) => ({
    ...swarm,
    ...stateClients(random),
    durationMs: random.between(2000, 4000),
  }),
  'stale-reads': staleReads,
  // Little is written, and nodes that were away take the next write. They do not know how long it was quiet.
  'quiet-group': (swarm, random) => ({
    ...swarm,
    ...stateClients(random),
    nodes: 3,
    groups: 1,
    durationMs: 8000,
    heals: false,
    leaseMs: 2000,
    thinkMs: 1000,
    stateThinkMs: random.between(100, 400),
    subscribers: 0,
    localShare: 0.7,
    crashEveryMs: random.between(300, 1000),
    isolateEveryMs: random.between(500, 2000),
    driftEveryMs: random.between(500, 2000),
    drift: 0.05,
  }),
  'short-log': (swarm, random) => {
    const clients = stateClients(random);
    return {
      ...shortLog(swarm, random),
      ...clients,
      nodes: random.next() < 0.7 ? 3 : 5,
      ...diskDamage(random),
    };
  },
  'short-log-members': (swarm, random) => {
    const base = changingMembers(swarm, random);
    const clients = stateClients(random);
    return { ...shortLog(base, random), ...clients, nodes: 3, isolateEveryMs: random.between(400, 1200) };
  },
  // The state in memory gets ahead of the store again and again, while members change and nodes need checkpoints.
  'state-ahead-of-store': (swarm, random) => ({
    ...shortLog(changingMembers(quiet(swarm), random), random),
    ...stateClients(random),
    nodes: 3,
    durationMs: random.between(3000, 5000),
    blockFails: 0,
    crashAtBlock: 0,
    isolateEveryMs: random.between(1000, 2500),
    heals: random.next() < 0.5,
    keepInstances: 6 + random.below(10),
    checkpointEveryMs: random.between(5, 200),
    crashEveryMs: random.next() < 0.5 ? random.between(1000, 3000) : 0,
    saveFailsBefore: random.between(0, 0.02),
    namingFails: random.between(0.02, 0.4),
    machineThrows: random.next() < 0.3 ? random.between(0.002, 0.03) : 0,
  }),
  'only-commands': (swarm, random) => ({
    ...shortLog(swarm, random),
    ...stateClients(random),
    nodes: 3,
    values: 'commands',
  }),
  'only-streams': (swarm, random) => {
    const base = withStreams(swarm, random);
    // An interrupted copy can cost a disk, too.
    return base.interruptsCopy > 0 ? base : { ...base, ...diskDamage(random) };
  },
  'streams-on-full-disks': (swarm, random) => ({
    ...withStreams(swarm, random),
    fullDiskEveryMs: random.between(800, 2500),
  }),
  // One node finds damaged pages and originals. The others are often away, so some of those were the last copies.
  'streams-on-damaged-disks': (swarm, random) => ({
    ...withStreams(swarm, random),
    damageEveryMs: random.between(500, 1500),
    interruptsCopy: 0,
  }),
  // Pages are lost for good, unless a node that was away still has the originals.
  'lost-pages': (swarm, random) => ({
    ...withStreams(swarm, random),
    pageLossEveryMs: random.between(200, 600),
    turnMs: random.between(700, 1500),
    isolateEveryMs: 0,
    interruptsCopy: 0,
    heals: random.next() < 0.6,
  }),
  'streams-and-members': (swarm, random) => ({
    ...withStreams(swarm, random),
    spares: 2,
    membersEveryMs: random.between(200, 600),
    wipeEveryMs: random.below(2) === 0 ? random.between(300, 1000) : 0,
    readmits: 0.3,
    interruptsCopy: 0,
    echoes: false,
    drainEveryMs: 0,
  }),
  // Nodes take turns to be away, so few disks have a value, and a fault follows when one of them has installed a checkpoint.
  'interrupted-copies': (swarm, random) => ({
    ...shortLog(quiet(swarm), random),
    nodes: 3,
    ...(random.below(2) === 0 ? { values: 'commands', clients: 6 } : { ...movingValues(random), clients: 3 }),
    localShare: 1,
    heals: random.next() < 0.3,
    durationMs: random.between(3000, 5000),
    keepInstances: 6 + random.below(10),
    checkpointEveryMs: random.between(10, 60),
    isolateEveryMs: 0,
    crashEveryMs: 0,
    turnMs: random.between(500, 1200),
    interruptsCopy: random.between(0.5, 1),
  }),
  'throwing-machine': (swarm, random) => ({
    ...swarm,
    ...stateClients(random),
    clients: 2,
    thinkMs: random.between(10, 40),
    durationMs: random.between(2500, 4000),
    machineThrows: random.between(0.002, 0.03),
    machineSlow: random.below(2) === 0 ? 0.05 : 0,
    ...(random.below(2) === 0 ? { keepInstances: 10 + random.below(60), checkpointEveryMs: 600 } : {}),
  }),
  // The machine's database has more than the log of the node, or less.
  'own-database': (swarm, random) => ({
    ...shortLog(swarm, random),
    nodes: 3,
    ownDatabase: true,
    clients: 3,
    thinkMs: random.between(5, 20),
    cutEveryMs: 0,
    stormEveryMs: 0,
    crashEveryMs: random.between(300, 1200),
    machineThrows: random.below(3) === 0 ? random.between(0.002, 0.02) : 0,
    wipeEveryMs: 0,
  }),
  // Nodes fill up one after the other, while the log is trimmed and checkpoints are due.
  'full-disk': (swarm, random) => {
    const clients = stateClients(random);
    return {
      ...shortLog(swarm, random),
      ...clients,
      nodes: 3,
      heals: random.next() < 0.5,
      fullDiskEveryMs: random.between(200, 900),
      saveFailsBefore: random.next() < 0.5 ? random.between(0.005, 0.05) : 0,
    };
  },
  'power-cut': (swarm, random) => ({
    ...swarm,
    nodes: random.next() < 0.7 ? 3 : 5,
    durationMs: random.between(2500, 4500),
    heals: random.next() < 0.3,
    thinkMs: random.between(5, 40),
    saveMs: random.between(0.5, 8),
    powerCutEveryMs: random.between(200, 900),
  }),
  // One node reads damaged records when it starts. It learns them again, or must stop voting.
  'damaged-log': (swarm, random) => ({
    ...swarm,
    nodes: random.next() < 0.7 ? 3 : 5,
    durationMs: random.between(2500, 4500),
    heals: random.next() < 0.3,
    thinkMs: random.between(5, 40),
    localShare: 0.5,
    damageEveryMs: random.between(100, 700),
    isolateEveryMs: random.between(300, 1000),
  }),
  // One disk gets bad sectors, which mostly only the scrub reads. All disks have times in which no read works.
  'decaying-disks': (swarm, random) => ({
    ...(random.below(2) === 0 ? withStreams(swarm, random) : swarm),
    nodes: random.next() < 0.8 ? 3 : 5,
    heals: random.next() < 0.7,
    thinkMs: random.between(5, 40),
    checkpointEveryMs: random.between(300, 2000),
    interruptsCopy: 0,
    decayEveryMs: random.between(200, 1500),
    readErrorsEveryMs: random.between(800, 4000),
    scrubMs: random.between(1000, 5000),
  }),
  // The machine of one node makes a mistake. The node has to notice, and to take over the state of the others. The log must
  // grow for that, so other faults are rare. The log is long, because a lagging node could get the wrong state otherwise.
  'wrong-state': (swarm, random) => ({
    ...quiet(swarm),
    nodes: random.next() < 0.7 ? 3 : 5,
    groups: 1,
    durationMs: 6000,
    heals: true,
    leaseMs: 1000,
    clients: 4,
    thinkMs: 5,
    keepInstances: 10_000,
    checkpointEveryMs: random.between(300, 2000),
    isolateEveryMs: random.between(1500, 4000),
    crashEveryMs: random.between(1500, 4000),
    wrongStateAtMs: random.between(500, 1500),
  }),
  // Groups leave nodes and return to them, on request and because nodes stop, stay away, or lose their disks.
  'moving-groups': (swarm, random) => ({
    ...withStandbys(swarm, random),
    ...(random.below(2) === 0 ? quiet(swarm) : {}),
    nodes: 3,
    spares: 1 + random.below(3),
    joins: true,
    groups: 2 + random.below(2),
    goneMs: random.between(100, 600),
    durationMs: random.between(5000, 9000),
    heals: random.next() < 0.7,
    leaseMs: 1000,
    clients: 2,
    thinkMs: random.between(30, 120),
    stateClients: random.below(2),
    stateThinkMs: 60,
    keepInstances: random.below(2) === 0 ? 0 : 10 + random.below(30),
    movesEveryMs: random.between(300, 1200),
    crashEveryMs: random.between(800, 4000),
    wipeEveryMs: random.below(2) === 0 ? random.between(300, 1500) : 0,
    drainEveryMs: random.below(3) === 0 ? random.between(800, 2000) : 0,
    drainMs: 2000,
    powerCutEveryMs: random.below(4) === 0 ? 4000 : 0,
    // Messages of a wiped node must not arrive after it has returned with a new store.
    echoes: false,
  }),
  // Masters extend their leases outside the log, while links fail, clocks drift, and members and processes change.
  'idle-groups': (swarm, random) => ({
    ...quiet(swarm),
    nodes: 3,
    spares: random.below(2),
    joins: true,
    groups: 3,
    durationMs: 15_000,
    leaseMs: 1000,
    clients: 1,
    thinkMs: 2000,
    subscribers: 0,
    drift: 0.05,
    driftEveryMs: 1500,
    delayMs: random.next() < 0.3 ? random.between(5, 20) : swarm.delayMs,
    isolateEveryMs: random.between(3000, 8000),
    oneWayEveryMs: random.between(1500, 5000),
    pauseEveryMs: random.between(3000, 8000),
    crashEveryMs: random.between(3000, 8000),
    doubleEveryMs: random.below(3) === 0 ? 4000 : 0,
    masterEveryMs: random.below(3) === 0 ? 2000 : 0,
    movesEveryMs: random.below(3) === 0 ? 4000 : 0,
  }),
  // Nodes drop their pending input in the middle of a flush. With one node, or with a dead one, every vote is needed.
  suspended: (swarm, random) => {
    const nodes = random.below(2) === 0 ? 1 : 3;
    return {
      ...quiet(swarm),
      ...(random.below(2) === 0 ? stateClients(random) : {}),
      nodes,
      permanentFault: nodes > 1 && random.below(2) === 0 ? 'dead-node' : 'none',
      heals: true,
      durationMs: random.between(3000, 9000),
      leaseMs: 1000,
      saveMs: random.between(5, 20),
      crashEveryMs: random.below(4) === 0 ? swarm.crashEveryMs : 0,
      suspendEveryMs: random.between(1000, 4000),
    };
  },
} satisfies Record<string, Draw>;

/** Adds machines with events and timers to a run of one of these profiles. */
function withEvents(profiles: readonly Draw[]): Draw {
  return (swarm, random) => {
    const base = (profiles[random.below(profiles.length)] as Draw)(swarm, random);
    // Only a run that heals shows whether all events and timers get their turn.
    const heals = base.heals || random.below(2) === 0;
    return { ...base, heals, eventClients: 2, eventThinkMs: base.durationMs / random.between(10, 60) };
  };
}

/** Replaces the code of the nodes during a run with events. It's long, because the cluster waits for seconds for a silent runner. */
function withDeploys(): Draw {
  const { swarm: any, 'short-log': trimmed, 'full-disk': full, 'power-cut': cut } = WITHOUT_EVENTS;
  const draw = withEvents([any, quiet, trimmed, full, cut]);
  return (swarm, random) => {
    const base = draw(swarm, random);
    const stretch = random.between(1, 4);
    const slowed = Object.entries(base).flatMap(([name, ms]) =>
      /(Every|[tT]hink|duration)Ms$/.test(name) ? [[name, stretch * Number(ms)]] : [],
    );
    return {
      ...base,
      ...Object.fromEntries(slowed),
      deploys: true,
      ballast: 0,
      eventThinkMs: (stretch * base.durationMs) / 60,
    };
  };
}

/** Retries find their keys among the late ones. The model of a full table doesn't know that those take no space. */
function withLateKeys(draw: Draw): Draw {
  return (swarm, random) => {
    const plan = draw(swarm, random);
    return plan.keysMax < 1000 || plan.nodes > 3 ? plan : { ...plan, keyMs: 20 };
  };
}

const DRAWS = {
  ...WITHOUT_EVENTS,
  'short-log': withLateKeys(WITHOUT_EVENTS['short-log']),
  events: withEvents(Object.values(WITHOUT_EVENTS)),
  deploys: withDeploys(),
  // Commands are refused after they have run, and timers wait for space.
  'events-on-full-disks': withEvents([WITHOUT_EVENTS['full-disk'], WITHOUT_EVENTS['streams-on-full-disks']]),
  // Nodes restore their rows and timers from checkpoints, and resume instances that have halted them.
  'events-in-checkpoints': withEvents([
    WITHOUT_EVENTS['short-log'],
    WITHOUT_EVENTS['state-ahead-of-store'],
    WITHOUT_EVENTS['throwing-machine'],
    WITHOUT_EVENTS['only-streams'],
  ]),
} satisfies Record<string, Draw>;

export type Profile = keyof typeof DRAWS;

export const PROFILES = Object.keys(DRAWS) as readonly Profile[];

export function profileOf(seed: number): Profile {
  return PROFILES[seed % PROFILES.length] ?? 'swarm';
}

export function isProfile(name: string): name is Profile {
  return name in DRAWS;
}

export function drawPlan(profile: Profile, random: Random): Plan {
  return DRAWS[profile](drawSwarm(random), random);
}

/** Turns off all faults that delay the log. */
function quiet(swarm: Plan): Plan {
  const network = { loss: 0, jitterMs: 0.5, wild: false, cutEveryMs: 0, oneWayEveryMs: 0, flapEveryMs: 0 };
  const processes = { stormEveryMs: 0, restartAllEveryMs: 0, pauseEveryMs: 0, drainEveryMs: 0 };
  return { ...swarm, ...network, ...processes, storeDownEveryMs: 0, slowDiskEveryMs: 0, saveMs: 0.5 };
}

/** Membership changes all the time; other faults are rare. */
function changingMembers(swarm: Plan, random: Random): Plan {
  return {
    ...swarm,
    spares: 2,
    groups: random.next() < 0.7 ? 1 : 2,
    durationMs: random.between(2000, 3500),
    heals: random.next() < 0.35,
    leaseMs: 1000,
    clients: 1 + random.below(2),
    thinkMs: random.between(30, 120),
    membersEveryMs: random.between(100, 500),
    masterEveryMs: random.next() < 0.25 ? 600 : 0,
    // Messages of a wiped node must not arrive after it has returned with a new store.
    echoes: false,
    drainEveryMs: 0,
  };
}

function stateClients(random: Random): Pick<Plan, 'stateClients' | 'stateThinkMs' | 'clients' | 'subscribers'> {
  return { stateClients: 2 + random.below(3), stateThinkMs: random.between(10, 40), clients: 1, subscribers: 1 };
}

function movingValues(random: Random): Partial<Plan> {
  return {
    values: 'streams',
    // Each command has an idempotency key, so a small table would refuse nearly all of them.
    keysMax: 1_000_000,
    pageBytes: Math.ceil(random.between(200, 2000)),
    moveGainBytesMin: Math.ceil(random.between(1, 2000)),
    interruptsMove: random.below(2) === 0 ? 0.8 : 0,
    dropsStreams: random.below(4) === 0 ? 0.2 : 0,
    stateClients: 3,
    stateThinkMs: random.between(20, 80),
  };
}

/** Nodes that were isolated find that the entries they missed are trimmed. */
function shortLog(base: Plan, random: Random): Plan {
  const maybe = (probability: number, value: number) => (random.next() < probability ? value : 0);
  return {
    ...base,
    groups: 1,
    durationMs: random.between(2500, 4500),
    heals: random.next() < 0.2,
    thinkMs: random.between(5, 20),
    keepInstances: 6 + random.below(24),
    checkpointEveryMs: maybe(0.5, random.between(100, 1000)),
    ballast: maybe(0.25, BALLAST),
    blockFails: maybe(0.3, random.between(0.01, 0.1)),
    crashAtBlock: maybe(0.3, random.between(0.01, 0.1)),
    blockGarbled: maybe(0.3, random.between(0.05, 0.3)),
    isolateEveryMs: random.between(300, 700),
    crashEveryMs: maybe(0.7, random.between(500, 1500)),
    // Faults that stop the whole cluster are left to other profiles: here the log has to grow while one node is away.
    stormEveryMs: 0,
    restartAllEveryMs: 0,
    storeDownEveryMs: 0,
    slowDiskEveryMs: 0,
    loss: maybe(0.3, random.between(0.001, 0.02)),
    saveMs: random.between(0.1, 1),
  };
}

/** A minority may lose checkpoint blocks or whole disks, but not both in one run. */
function diskDamage(random: Random): Pick<Plan, 'rotEveryMs' | 'wipeEveryMs'> {
  const meanMs = random.between(150, 800);
  const kind = random.below(3);
  return { rotEveryMs: kind === 0 ? meanMs : 0, wipeEveryMs: kind === 1 ? meanMs : 0 };
}
