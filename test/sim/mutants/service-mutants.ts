// Mistakes in administration: membership changes, promotions, and two processes on one store.
import { always, instead, type Mutant, mutant, never, skip } from './mutant.js';

export const SERVICE_MUTANTS: readonly Mutant[] = [
  mutant(
    'a change made for an older membership is applied',
    { 'change-expects-version': always },
    'one-membership',
    'members-at-random',
  ),
  mutant(
    'new members vote immediately',
    { 'new-voters-start-as-learners': instead('return { role };') },
    'one-membership',
    'members-at-random',
  ),
  mutant(
    'a replacement gains and takes a vote in one step',
    {
      'replace-in-two-steps': [/^/, "if (one.id === member.replaces) return { ...one, role: 'observer' }; "],
    },
    'one-membership',
    'members-at-random',
  ),
  mutant(
    'a node votes with a store that is not listed',
    {
      'i-may-vote': instead(
        "return this.membership.members.some(({ id, role }) => id === this.self && role === 'voter');",
      ),
      'only-voters-count': skip,
    },
    'listed-identity',
    'wiped-and-readmitted',
  ),
  mutant(
    'a member is promoted before it has caught up',
    { 'promote-when-caught-up': [' && hasCaughtUp', ''] },
    'promoted-has-caught-up',
    'slow-newcomers',
  ),
  mutant(
    'members are never promoted',
    { 'promote-when-caught-up': instead('return [];') },
    'progress',
    'members-at-random',
  ),
  mutant(
    'a replaced member stays',
    { 'replaced-member-leaves': instead('return [];') },
    'progress',
    'members-at-random',
  ),
  mutant(
    'a standby gets a vote before it has caught up',
    { 'standbys-catch-up': [' && hasCaughtUp', ''] },
    'promoted-has-caught-up',
    'standbys',
  ),
  mutant(
    'a standby takes the vote of another node in one step',
    { 'replaced-keeps-its-vote': instead("{ ...one, role: 'standby' }") },
    'one-membership',
    'standbys',
  ),
  mutant(
    'a voter that is connected and does not vote keeps its slot',
    { 'silent-voters-are-away': instead('return true;') },
    'progress',
    'broken-disks',
  ),
  mutant(
    'a node stops before a majority knows its successor',
    { 'standbys-wait-for-removal': [/return .*/, 'return true;'] },
    'change-is-learned',
    'standbys',
  ),
  mutant('a store takes writes of an older process', { 'writes-need-the-owner': never }, 'fenced', 'doubled-process'),
  mutant(
    'a fenced process treats its store as a failing one',
    { 'fenced-is-final': [/=.*/, '= false;'] },
    'fenced',
    'doubled-process',
  ),
];
