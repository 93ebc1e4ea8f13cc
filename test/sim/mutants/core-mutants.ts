// Mistakes in the protocol: ballots, votes, quorums, learning, membership.
import { after, instead, type Mutant, mutant, never, skip, withoutLast } from './mutant.js';

export const CORE_MUTANTS: readonly Mutant[] = [
  mutant(
    'accept ignores the promise',
    { 'accept-honours-promise': never },
    'vote-after-promise',
    'crash-inside-save',
    1,
  ),
  mutant(
    'a promise does not report the vote',
    { 'promise-reports-vote': [/=.*/, '= null;'] },
    'agreement',
    'duelling-proposers',
    2,
  ),
  mutant('one promise is enough', { 'promises-of-a-majority': skip }, 'agreement', 'lease-and-drift', 3),
  mutant(
    'one vote is enough',
    { 'votes-of-a-majority': instead('return { ballot: phase.ballot, value: phase.value };') },
    'chosen-by-majority',
    'crash-inside-save',
    1,
  ),
  mutant(
    'duplicate replies are counted',
    {
      'voters-count-once': ['new Set()', '{ size: 0, add() { this.size++; }, has() { return false; }, delete() {} }'],
    },
    'chosen-by-majority',
    'five-nodes',
    9,
  ),
  mutant(
    'promises of other ballots are counted',
    { 'promises-of-this-ballot': skip },
    'agreement',
    'membership-churn',
    24,
  ),
  mutant(
    'votes of other ballots are counted',
    { 'votes-of-this-ballot': skip },
    'chosen-by-majority',
    'idle-then-restart-all',
    31,
  ),
  mutant(
    'replies of earlier instances are counted',
    { 'replies-to-open-instance': ['===', '<='] },
    'chosen-by-majority',
    'five-nodes',
    2,
  ),
  mutant(
    'learning a value lowers the promise',
    { 'learning-keeps-promise': after("out.writes.push({ type: 'promise', ballot });") },
    'promise-monotone',
    'crash-inside-save',
    1,
  ),
  mutant(
    'a vote is answered before it is saved',
    { 'vote-saved-before-answer': ['after', 'now'] },
    'durable-before-sent',
    'crash-inside-save',
    1,
  ),
  mutant('a promise is never saved', { 'promise-is-written': skip }, 'durable-before-sent', 'crash-inside-save', 1),
  mutant(
    'prepare is sent before its ballot is saved',
    { 'ballot-saved-before-prepare': ['after', 'now'] },
    'durable-before-sent',
    'crash-inside-save',
    1,
  ),
  // With five nodes, another value may have been chosen at this instance in the meantime.
  mutant(
    'a message about the next instance counts as success',
    {
      'later-instance-is-a-hint': after(
        `if (message.instance === this.open + 1 && this.acceptor.vote !== null && sameBallot(this.acceptor.vote.ballot, message.ballot)) {
          const chosen = { type: 'chosen', instance: this.open, ballot: message.ballot, checksum: this.checksum };
          this.step({ type: 'deliver', from, store, message: chosen }, now, out);
        }`,
      ),
    },
    'agreement',
    'lease-and-drift',
    731,
  ),
  mutant(
    'the last reported vote wins',
    { 'highest-vote-wins': after('if (message.vote !== null) phase.highestVote = message.vote;') },
    'agreement',
    'five-nodes',
    183,
  ),
  mutant(
    'a ballot is used again after a restart',
    {
      'new-ballot': ['+ 1', '+ (this.begun ? 1 : Number((this.begun = true) && acceptor.promised.node !== self))'],
    },
    'ballot-owner',
    'failing-store',
    9,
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
    1,
  ),
  mutant(
    'a closed instance is voted on again',
    {
      'votes-on-open-instance': ['===', '<='],
      'accept-continues-my-log': [' &&', ' && message.instance === this.open &&'],
    },
    'stability',
    'crash-inside-save',
    172,
  ),
  mutant(
    'the checksum does not advance when a vote is closed',
    { 'vote-extends-checksum': ['vote.checksum', 'this.checksum'] },
    'same-state',
    'crash-inside-save',
    1,
  ),
  // Promises of a and b out of {a, b, c} say nothing about a majority of {b, c, e}.
  mutant(
    'one voter with another log halts a replica',
    { 'quorum-decides-who-differs': [/quorumOf\(.*\)/, 'Infinity'] },
    'same-state',
    'lagging-learner',
    1,
  ),
  mutant(
    'new members do not end the right to skip prepare',
    { 'prepare-for-new-members': skip },
    'agreement',
    'membership-churn',
    216,
  ),
  mutant(
    'a membership change ignores the version it expects',
    { 'order-expects-version': skip },
    'one-membership',
    'membership-churn',
    4,
  ),
  mutant(
    'a node with a wiped store votes',
    { 'voters-by-store': instead('return true;') },
    'listed-identity',
    'wiped-node',
    2,
  ),
  mutant('an empty store votes in a bootstrap', { 'bootstrap-needs-consent': skip }, 'agreement', 'wiped-node', 1026),
  mutant(
    'half of the voters are a majority',
    { majority: instead('return Math.ceil(votersOf(membership).length / 2);') },
    'chosen-by-majority',
    'membership-churn',
    1,
  ),
  mutant('learners vote', { 'only-voters-vote': withoutLast }, 'listed-identity', 'membership-churn', 1),
  // When the only node that knows the change dies, the others need the old voters, one of which may have left.
  mutant(
    'a change of the members is done when it is chosen',
    { 'new-voters-know-it': ['>', '>='] },
    'change-is-learned',
    'members-at-random',
    1,
  ),
  // With one refusal and one silent voter out of three, a ballot is neither won nor lost by count.
  mutant(
    'a ballot that one voter has rejected waits for the silent ones',
    { 'one-rejection-is-enough': skip },
    'progress',
    'scarred',
    512,
  ),
  // A node distrusts a peer that says it lags and never teaches it. The peer may be honest, and its answers lost.
  mutant(
    'a peer whose answers were lost is ignored',
    { 'ignored-peers-are-asked': instead('return null;'), 'learning-restores-trust': skip },
    'progress',
    'muted-learner',
    78,
  ),
  mutant(
    'nobody finishes a vote that its proposer left open',
    { 'open-votes-are-finished': skip },
    'progress',
    'membership-churn',
    273,
  ),
];
