// Mistakes in the protocol: ballots, votes, quorums, learning, membership.
import { after, instead, type Mutant, mutant, never, skip, withoutLast } from './mutant.js';

export const CORE_MUTANTS: readonly Mutant[] = [
  mutant('accept ignores the promise', { 'accept-honors-promise': never }, 'vote-after-promise', 'crash-inside-save'),
  mutant(
    'a promise does not report the vote',
    { 'promise-reports-vote': [/=.*/, '= null;'] },
    'agreement',
    'duelling-proposers',
  ),
  mutant('one promise is enough', { 'promises-of-a-majority': skip }, 'agreement', 'lease-and-drift'),
  mutant(
    'one vote is enough',
    { 'votes-of-a-majority': instead('return { ballot: phase.ballot, value: phase.value };') },
    'chosen-by-majority',
    'crash-inside-save',
  ),
  mutant(
    'duplicate replies are counted',
    {
      'voters-count-once': ['new Set()', '{ size: 0, add() { this.size++; }, has() { return false; }, delete() {} }'],
    },
    'chosen-by-majority',
    'five-nodes',
  ),
  mutant('promises of other ballots are counted', { 'promises-of-this-ballot': skip }, 'agreement', 'membership-churn'),
  mutant(
    'replies of earlier instances are counted',
    { 'replies-to-open-instance': ['===', '<='] },
    'chosen-by-majority',
    'five-nodes',
  ),
  mutant(
    'learning a value lowers the promise',
    { 'learning-keeps-promise': after("out.writes.push({ type: 'promise', ballot });") },
    'promise-monotone',
    'crash-inside-save',
  ),
  mutant(
    'a vote is answered before it is saved',
    { 'vote-saved-before-answer': ['after', 'now'] },
    'durable-before-sent',
    'crash-inside-save',
  ),
  mutant(
    'a vote also overwrites the record of the instance before it',
    {
      'vote-is-written': [
        /^/,
        "if (instance > 0) out.writes.push({ type: 'record', instance: instance - 1, ballot, chosen: false, checksum, value }); ",
      ],
    },
    'stability',
    'crash-inside-save',
  ),
  mutant('a promise is never saved', { 'promise-is-written': skip }, 'durable-before-sent', 'crash-inside-save'),
  mutant(
    'prepare is sent before its ballot is saved',
    { 'ballot-saved-before-prepare': ['after', 'now'] },
    'durable-before-sent',
    'crash-inside-save',
  ),
  mutant(
    'a ballot is used again after a restart',
    {
      'new-ballot': ['+ 1', '+ (this.begun ? 1 : Number((this.begun = true) && acceptor.promised.node !== self))'],
    },
    'ballot-owner',
    'failing-store',
  ),
  mutant(
    'a ballot is sent again with another value',
    {
      'one-value-per-ballot': after(
        "if (phase.type === 'accepting') phase.value = { ...phase.value, id: phase.value.id + '+' };",
      ),
    },
    'ballot-owner',
    'crash-inside-save',
  ),
  mutant(
    'the checksum does not advance when a vote is closed',
    { 'vote-extends-checksum': ['vote.checksum', 'this.checksum'] },
    'same-state',
    'crash-inside-save',
  ),
  // Promises of a and b out of {a, b, c} say nothing about a majority of {b, c, e}.
  mutant(
    'one voter with another log halts a replica',
    { 'quorum-decides-who-differs': [/quorumOf\(.*\)/, 'Infinity'] },
    'same-state',
    'lagging-learner',
  ),
  mutant(
    'a membership change ignores the version it expects',
    { 'order-expects-version': skip },
    'one-membership',
    'membership-churn',
  ),
  mutant(
    'a node with a wiped store votes',
    { 'voters-by-store': instead('return true;') },
    'listed-identity',
    'wiped-node',
  ),
  mutant(
    'half of the voters are a majority',
    { majority: instead('return Math.ceil(votersOf(membership).length / 2);') },
    'chosen-by-majority',
    'membership-churn',
  ),
  mutant('learners vote', { 'only-voters-vote': withoutLast }, 'listed-identity', 'membership-churn'),
  // When the only node that knows the change dies, the others need the old voters, one of which may have left.
  mutant(
    'a change of the members is done when it is chosen',
    { 'new-voters-know-it': ['>', '>='] },
    'change-is-learned',
    'members-at-random',
  ),
];
