// Compares lookups and watches with plain Maps, on which an index is a sorted scan.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AnyMachine, defineIndex, defineMachine, reject } from 'paxmesh';
import { Random } from '../../../src/core/random.js';
import { threeNodes } from './three-nodes.js';

type Team = { rank: number };
type User = { score: number; city: string; team?: Team };
type State = { users: Map<number, User>; teams: Map<number, Team>; points: Map<number, number> };

const IDS = 700;
const CITIES = ['Bern', 'Lima', 'Oslo'];
const byScore = defineIndex((user: User) => (user.score % 7 === 0 ? null : [user.score]));
const byCity = defineIndex((user: User) => [user.city, -user.score]);
const byRank = defineIndex((user: User, id: number) => [user.team?.rank ?? -1, id % 3]);
const byPoints = defineIndex((points: number) => [points]);
const APPS = [[byScore, byCity, byRank], [byCity], [byRank, byScore]];

const initial = (): State => ({ users: new Map(), teams: new Map(), points: new Map() });

function lookUp({ users, teams, points }: State, random: Random): unknown {
  const [n, limit] = [random.below(50), 1 + random.below(4)];
  const found = [
    () => byScore.range(users, { from: [n], to: [n + 2], limit: 9 }),
    () => byScore.first(users, [n]),
    () => byScore.range(users, { limit }),
    () => byCity.range(users, { prefix: [CITIES[n % 3] as string], limit }),
    () => byRank.range(users, { prefix: [n % 6], limit }),
    () => byPoints.range(points, { from: [n], limit }),
    () => [users.get(n), teams.get(n % 4), users.has(n + 1)],
    () => [points.size, [...teams.keys()]],
    () => [...teams.values()],
  ][random.below(9)]?.();
  return JSON.stringify(found ?? null);
}

function change(state: State, random: Random): void {
  const { users, teams, points } = state;
  const [id, n] = [random.below(random.next() < 0.7 ? 50 : IDS), random.below(50)];
  const newUser = (): User => ({ score: random.below(50), city: CITIES[random.below(3)] as string });
  const user = users.get(id) ?? newUser();
  const rare = [
    () => Array.from({ length: IDS }, (_, at) => users.set(at, newUser())),
    () => users.clear(),
    () => Object.assign(state, { users: new Map([...users].filter(() => random.next() < 0.3)) }),
    () => Array.from({ length: 20 }, () => users.delete(byScore.first(users)?.[0] ?? -1)),
  ];
  const usual = [
    ...[() => users.set(id, newUser()), () => users.delete(id), () => users.delete(id) && users.set(id, user)],
    ...[() => Object.assign(user, { score: n }), () => Object.assign(user, { team: teams.get(n % 4) })],
    ...[() => teams.set(n % 4, { rank: n % 6 }), () => Object.assign(teams.get(n % 4) ?? {}, { rank: id % 6 })],
    ...[() => Object.assign(user.team ?? {}, { rank: n % 6 }), () => users.set(n, user)],
    ...[() => points.set(id % 20, n), () => points.delete(id % 20)],
  ];
  const steps = random.next() < 0.02 ? rare : usual;
  steps[random.below(steps.length)]?.();
}

function program(state: State, seed: number): unknown[] {
  const random = new Random(seed);
  const step = () => (random.next() < 0.5 ? lookUp(state, random) : (change(state, random) ?? null));
  return Array.from({ length: 1 + random.below(12) }, step);
}

const isRejected = (seed: number): boolean => seed % 5 === 0;

function appWith(indexes: (typeof APPS)[number], from?: AnyMachine): AnyMachine {
  return defineMachine({
    name: 'm',
    initial,
    indexes: { users: indexes, points: [byPoints] },
    apply: (state: State, seed: number) => [program(state, seed), isRejected(seed) && reject('undo')][0],
    query: (state: State, seed: number) => lookUp(state, new Random(seed)),
    ...(from && { version: 2, upgrade: { from, migrate } }),
  } as never) as unknown as AnyMachine;
}

function migrate(state: State): State {
  for (const [, user] of byCity.range(state.users, { prefix: ['Lima'] })) user.score += 1;
  return state;
}

test('lookups and watches agree with a sorted scan through undo, checkpoints, repairs and deploys', async () => {
  const seed = Number(process.env['SEED'] ?? 1);
  const random = new Random(seed);
  let app = appWith(APPS[0] ?? []);
  const { cluster, deploy, propose, read, repair, submit } = await threeNodes(app, { seed });
  const model = initial();
  const expected = (query: number) => lookUp(model, new Random(query));
  /** The answers that no change has been reported for. */
  const watched = new Map<string, unknown>();
  let kept = 0;

  for (let round = 1; round <= 120; round++) {
    const seeds = Array.from({ length: random.next() < 0.6 ? 1 : 12 }, () => random.below(2 ** 31));
    const outcomeOf = (each: number) =>
      submit(each).then(
        ({ result }) => result,
        ({ message }) => message,
      );
    assert.deepEqual(
      await cluster.result(Promise.all(seeds.map(outcomeOf))),
      seeds.map((each) => (isRejected(each) ? 'undo' : program(model, each))),
      `round ${round}`,
    );
    if (round % 4 === 0) {
      const [key, value] = [random.below(50), { score: random.below(50), city: 'Oslo' }];
      const isDeleted = round % 8 === 0 && model.users.delete(key);
      await repair(isDeleted ? { op: 'delete', field: 'users', key } : { op: 'put', field: 'users', key, value });
      if (!isDeleted) model.users.set(key, value);
    }
    await cluster.run(50);
    for (const id of cluster.ids) {
      const query = random.below(2 ** 31);
      assert.equal(await read(query, id), expected(query), `round ${round} on ${id}`);
    }
    // Node a has no watches, which would keep its indexes from ever being stale.
    for (let query = 0; query < 24; query++) {
      const name = `${query}`;
      if (watched.has(name)) kept += 1;
      else {
        watched.set(name, null);
        const { answer } = cluster.group('b').machines.watch('m', query, () => watched.delete(name));
        const answered = (await cluster.result(answer)).answer;
        if (!watched.has(name)) continue;
        watched.set(name, answered);
      }
      assert.equal(watched.get(name), expected(query), `the watch of ${query} in round ${round}`);
    }

    if (round % 15 === 0) await cluster.result(cluster.group(cluster.ids[round % 2] ?? '').checkpoints.take());
    if (round % 30 !== 0) continue;
    watched.clear();
    const indexes = APPS[(round / 30) % 3] ?? [];
    app = round < 90 ? appWith(indexes) : appWith(indexes, appWith(indexes));
    await deploy([app]);
    if (round !== 90) continue;
    assert.deepEqual(await propose(1, { version: 2 }), program(migrate(model), 1));
  }
  assert.ok(kept > 1000, `only ${kept} answers were known to be unchanged`);
});
