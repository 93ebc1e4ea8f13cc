// Mistakes that lose or hide the last copy of a value around a checkpoint, a copy or a stop, or leave known damage unrepaired.
import { always, instead, type Mutant, mutant, never, scripted, skip } from './mutant.js';

export const LAST_COPY_MUTANTS: readonly Mutant[] = [
  mutant(
    'a copy skips instances that no member has answered for',
    { 'silence-makes-no-hole': ['found.isLost', 'true'] },
    'holes-are-exact',
    'interrupted-copies',
  ),
  scripted(
    'installing a checkpoint drops the open vote',
    { 'install-keeps-the-vote': instead('const vote = [];') },
    'test/engine/last-copy.test.ts',
    'a vote with the last copy of a value survives a checkpoint that has passed it, and a restart',
  ),
  scripted(
    'a reader ignores the votes of other members',
    { 'votes-of-members-count': skip },
    'test/engine/last-copy.test.ts',
    'a node that lags offers its vote to a member that has passed that instance',
  ),
  scripted(
    'a vote is read without proof',
    { 'votes-need-proof': instead('return votes.slice(0, 1);') },
    'test/engine/last-copy.test.ts',
    'a vote that was not chosen is never read, although no member has the chosen value',
  ),
  scripted(
    'an undecided vote counts as chosen after a restart',
    { 'undecided-votes-are-not-read': ['without(detached, this.#undecided)', 'detached'] },
    'test/engine/last-copy.test.ts',
    'a vote that was not chosen is never read, although no member has the chosen value',
  ),
  scripted(
    'a recovery ignores votes',
    { 'recovery-uses-votes': never },
    'test/engine/last-copy.test.ts',
    'a recovery uses a vote in another store if the next instance proves it',
  ),
  scripted(
    'silence makes a hole',
    { 'silence-makes-no-hole': ['found.isLost', 'found.isLost || found.first > this.#group.keptLog.firstKept'] },
    'test/engine/last-copy.test.ts',
    'a copy that is interrupted stays unfinished, and the node says so',
  ),
  scripted(
    'holes before the log are only forgotten in memory',
    {
      'memory-has-the-stored-holes': [
        'holesIn(variables)',
        'clipRanges(holesIn(variables), { first: firstKept, end: END_OF_LOG })',
      ],
    },
    'test/engine/last-copy.test.ts',
    'the hole of a deleted copy does not hide the values of the next one',
  ),
  scripted(
    'a hole outlives the entries that were learned in it',
    { 'learning-ends-holes': skip },
    'test/engine/last-copy.test.ts',
    'a hole ends when the node learns its instances again',
  ),
  scripted(
    'a removed server leaves when its links break',
    { 'silence-confirms-no-copy': ['mustHandOver || ', ''] },
    'test/engine/last-copy.test.ts',
    'a removed server that has to give up says what only its store has',
  ),
  scripted(
    'a removed server leaves with the only vote of a group',
    { 'removed-voters-keep-their-copy': [' && !mustHandOver', ''] },
    'test/engine/last-copy.test.ts',
    'a removed server that loses its links while it still has the only vote waits for them',
  ),
  scripted(
    'a removed server leaves without having opened its groups',
    { 'unopened-groups-might-have-values': instead('false') },
    'test/engine/last-copy.test.ts',
    'a removed server that has not opened its groups since a restart does not leave',
  ),
  scripted(
    'a server leaves before it could hear of its removal',
    { 'stops-wait-for-links': always },
    'test/engine/last-copy.test.ts',
    'a server that was removed just before its links broke waits for them, and hands its group over',
  ),
  scripted(
    'a server only learns of its removal from its own log',
    { 'peers-report-removals': never },
    'test/engine/last-copy.test.ts',
    'a server whose store is broken learns of its removal from the others',
  ),
  scripted(
    'a removed server leaves with a vote that its group needs',
    { 'moves-need-their-votes': always },
    'test/engine/last-copy.test.ts',
    'a removed server does not leave while a group cannot move without its vote, even one without values',
  ),
  scripted(
    'a voter exits without a last report',
    { 'voters-report-at-exit': skip },
    'test/engine/last-copy.test.ts',
    'a voter reports its values to the servers that are still stopping before it exits',
  ),
  scripted(
    'replaced servers count each other as copies',
    {
      'only-staying-voters-confirm': instead(
        'const all = current.members.map(({ id }) => id); this.#ask(all, stop); const reports = this.#reportsSince(stop, all);',
      ),
    },
    'test/engine/last-copy.test.ts',
    'servers that were replaced together do not rely on each other when the new ones are cut off',
  ),
  scripted(
    'an observer that is stopped waits for a cluster that is down',
    { 'handed-over-votes-leave-a-duty': ['stop.hadVote && ', ''] },
    'test/engine/last-copy.test.ts',
    'a whole cluster stops cleanly, even if one voter has handed its vote over first',
  ),
  scripted(
    'a server waits for copies of instances that it never voted on',
    { 'duty-ends-with-the-vote': ['stop.votedUntil ?? ', ''] },
    'test/engine/last-copy.test.ts',
    'a server that has handed its vote over needs no confirmation for what the others commit afterwards',
  ),
  scripted(
    'a removed server leaves before the master knows that it cannot fill a hole',
    { 'holes-keep-removed-servers': instead('false') },
    'test/engine/last-copy.test.ts',
    'a removed server stays until it is off the list if the log has a hole',
  ),
  scripted(
    'a checkpoint that could not be sent stays',
    { 'sent-checkpoints-are-replaced': skip },
    'test/engine/repairs.test.ts',
    'a node replaces a checkpoint that it finds damaged while it sends it',
  ),
  scripted(
    'a checkpoint that could not be restored stays',
    { 'skipped-checkpoints-are-replaced': skip },
    'test/engine/repairs.test.ts',
    'a node replaces a checkpoint that it could not start from',
  ),
  scripted(
    'a restart needs a record that is known to be damaged',
    { 'damaged-records-are-passed': skip },
    'test/engine/repairs.test.ts',
    'a single node takes a checkpoint when it finds a damaged record that a restart would need',
  ),
  scripted(
    'an idle node keeps a damaged record',
    { 'damaged-records-are-fetched': skip },
    'test/engine/repairs.test.ts',
    'an idle node repairs a record that it finds damaged when a member asks for it',
  ),
  scripted(
    'a replaced server forgets its handover when it restarts',
    { 'handovers-outlive-a-restart': [' || this.#isHandingOver', ''] },
    'test/engine/last-copy.test.ts',
    'a replaced server that gave up still does not leave after a restart',
  ),
  scripted(
    'a vote that is being stored as chosen counts as lacking',
    { 'arriving-entries-are-not-lacking': never },
    'test/engine/last-copy.test.ts',
    'a value is not lost while its only holder stores it as chosen',
  ),
  scripted(
    'an undecided vote counts as chosen if its mark is damaged',
    { 'lost-marks-need-proof': never },
    'test/engine/last-copy.test.ts',
    'a vote that was not chosen is never read, even if its mark is damaged',
  ),
  scripted(
    'a vote in a hole counts as chosen if the mark of the hole is damaged',
    { 'passed-votes-are-holes': instead('this.#holes') },
    'test/engine/last-copy.test.ts',
    'a vote that was not chosen is never read, even if the mark of its hole is damaged',
  ),
  scripted(
    'entries that are copied during an installation extend the new log',
    { 'arrivals-are-detached': never },
    'test/engine/last-copy.test.ts',
    'entries that are being copied while a checkpoint is installed are not copied again',
  ),
  scripted(
    'instances before the first value become a hole',
    { 'loss-deletes-nothing': ['this.bounds.firstValue', '0'] },
    'test/engine/last-copy.test.ts',
    'old changes of keys that left with the last member count as trimmed',
  ),
  scripted(
    'entries that were learned again stay in memory',
    { 'relearned-entries-are-stored': instead('this.#group.logCache.logStart') },
    'test/engine/repairs.test.ts',
    'a node that loses its checkpoint during a copy finishes the copy, and writes a new one',
  ),
  scripted(
    'a founder gives up joining when it restarts',
    { 'founders-ask-after-a-restart': never },
    'test/engine/recovered-cluster.test.ts',
    'a founder with a new store still joins if it restarts before it was added',
  ),
  scripted(
    'a stop is cut short while the server finds out whether it was removed',
    { 'checks-count-as-needed': instead('false') },
    'test/engine/last-copy.test.ts',
    'a server counts as needed while it finds out whether it was removed',
  ),
  scripted(
    'a full node advises a retention that only fits its partial copy',
    { 'advice-is-for-the-whole-log': ['groupBytes', 'keptBytes'] },
    'test/engine/out-of-space.test.ts',
    'a full server that has only a part of the log advises a retention that fits the whole log',
  ),
];
