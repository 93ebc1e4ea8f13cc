// The clusters that `npm run explore` explores, and the mistakes that it has to find in them.
import { member, votersNamed } from '../core/samples.js';
import type { Setting } from './explorer.js';
import type { SlotsSetting } from './slots.js';

const THREE = votersNamed('a', 'b', 'c');

const RIVALS: Setting = { members: THREE, values: { x: 'a', y: 'b' }, failures: 0, instances: 1, rounds: 2 };

export const SETTINGS = {
  'two rivals': RIVALS,
  'two rivals, two instances': { ...RIVALS, instances: 2 },
  'two rivals, two instances, a disk fails': { ...RIVALS, instances: 2, rounds: 1, failures: 1 },
  'd becomes a voter, then two rivals': {
    members: { ...THREE, members: [...THREE.members, { ...member('d', 'learner'), candidate: true }] },
    values: { 'promote d': 'b', x: 'a', y: 'b' },
    changes: { 'promote d': { op: 'promote', id: 'd', store: 'd', gid: 'g', expects: -1 } },
    failures: 0,
    instances: 2,
    rounds: 2,
  },
  'two rivals, a disk fails': { ...RIVALS, failures: 1 },
} satisfies Readonly<Record<string, Setting>>;

const standby = (id: string) => ({ ...member(id, 'standby'), store: null });
const WITH_STANDBY = { ...THREE, members: [...THREE.members, standby('d')] };

/** How members come and go. */
export const SLOTS = {
  'voters stop, crash, and are replaced': {
    members: WITH_STANDBY,
    newcomers: [],
    crashes: 1,
    losses: 0,
    departures: 1,
    instances: 3,
  },
  'a voter loses its disk, another one crashes': {
    members: WITH_STANDBY,
    newcomers: [],
    crashes: 1,
    losses: 1,
    departures: 0,
    instances: 3,
  },
  'voters lose their disks': {
    members: WITH_STANDBY,
    newcomers: [],
    crashes: 1,
    losses: 2,
    departures: 0,
    instances: 3,
  },
  'two of three voters stop, and one stands by': {
    members: WITH_STANDBY,
    newcomers: [],
    crashes: 0,
    losses: 0,
    departures: 2,
    instances: 2,
  },
  'the only voter stops, and one of two that stand by': {
    members: { ...votersNamed('a'), members: [member('a'), ...['b', 'c'].map(standby)], voters: 1 },
    newcomers: [],
    crashes: 0,
    losses: 0,
    departures: 2,
    instances: 3,
  },
  'one server becomes three': {
    members: votersNamed('a'),
    newcomers: ['b', 'c'],
    crashes: 1,
    losses: 1,
    departures: 1,
    instances: 3,
  },
} satisfies Readonly<Record<string, SlotsSetting>>;

/** Mistakes of the simulator's list, each with the setting that shows it. */
export const MISTAKES: Readonly<Record<string, keyof typeof SETTINGS | keyof typeof SLOTS>> = {
  'a node stops although a standby could take its place': 'the only voter stops, and one of two that stand by',
  'a node stops while another one hands over its slot': 'two of three voters stop, and one stands by',
  'a change of the members is done when it is chosen': 'voters stop, crash, and are replaced',
  'a promise does not report the vote': 'two rivals',
  'accept ignores the promise': 'two rivals',
  'the last reported vote wins': 'two rivals',
  'a vote is answered before it is saved': 'two rivals, two instances, a disk fails',
  'half of the voters are a majority': 'd becomes a voter, then two rivals',
};
