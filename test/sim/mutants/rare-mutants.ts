// Mistakes that few seeds reach, so that each has a scripted test.
import { after, always, instead, type Mutant, never, scripted, skip, withoutLast } from './mutant.js';

export const RARE_MUTANTS: readonly Mutant[] = [
  // With five nodes, another value may have been chosen at this instance in the meantime.
  scripted(
    'a message about the next instance counts as success',
    {
      'later-instance-is-a-hint': after(
        `if (message.instance === this.open + 1 && this.acceptor.vote !== null && sameBallot(this.acceptor.vote.ballot, message.ballot)) {
          const chosen = { type: 'chosen', instance: this.open, ballot: message.ballot, checksum: this.checksum };
          this.step({ type: 'deliver', from, store, message: chosen }, now, out);
        }`,
      ),
    },
    'test/core/races.test.ts',
    'an accept for the next instance does not confirm the vote of the same ballot',
  ),
  scripted(
    'the last reported vote wins',
    { 'highest-vote-wins': after('if (message.vote !== null) phase.highestVote = message.vote;') },
    'test/core/races.test.ts',
    'a chosen value survives when an older vote is reported after it',
  ),
  scripted(
    'a closed instance is voted on again',
    {
      'votes-on-open-instance': ['===', '<='],
      'accept-continues-my-log': [' &&', ' && message.instance === this.open &&'],
    },
    'test/core/races.test.ts',
    'a late accept does not overwrite a value that the node has learned',
  ),
  scripted(
    'new members do not end the right to skip prepare',
    { 'prepare-for-new-members': skip },
    'test/core/races.test.ts',
    'promises of the old members do not let a proposer skip phase one with the new members',
  ),
  scripted(
    'an empty store votes in a bootstrap',
    { 'bootstrap-needs-consent': skip },
    'test/core/races.test.ts',
    'a founder whose store was wiped does not help to found the group again',
  ),
  // With one refusal and one silent voter out of three, a ballot is neither won nor lost by count.
  scripted(
    'a ballot that one voter has rejected waits for the silent ones',
    { 'one-rejection-is-enough': skip },
    'test/core/retries.test.ts',
    'one rejection is enough for a higher ballot soon, however long the resend interval has grown',
  ),
  // A node distrusts a peer that says it lags and never teaches it. The peer may be honest, and its answers lost.
  scripted(
    'a peer whose answers were lost is ignored',
    { 'ignored-peers-are-asked': instead('return null;'), 'learning-restores-trust': skip },
    'test/core/races.test.ts',
    'a node that has stopped believing a peer still learns from it when its answers arrive again',
  ),
  scripted(
    'no node finishes a vote that its proposer left open',
    { 'open-votes-are-finished': skip },
    'test/core/races.test.ts',
    'the voters of an idle group finish an instance whose proposer has died',
  ),
  // The master's clock may be slow and the others' fast.
  scripted(
    'the lease has no margin for drift',
    { 'drift-margin': ['0.1', '0'] },
    'test/engine/lease-keeper.test.ts',
    'with clocks that are off by 5%, the master stops before another node may begin',
  ),
  scripted(
    'a lease that has run out before its commit blocks the group',
    { 'late-leases-are-released': never },
    'test/engine/lease-keeper.test.ts',
    'a lease that is committed after it has run out is not held, and is released immediately',
  ),
  // A master without a quorum queued a renewal every half second. When the quorum was back, the oldest counted.
  scripted(
    'lease proposals pile up',
    { 'one-lease-proposal': [/=> .*? && /, '=> '] },
    'test/engine/lease-keeper.test.ts',
    'of the attempts to acquire the lease that waited for a quorum, only the newest is sent',
  ),
  scripted(
    'a node votes again in a group that it has deleted',
    { 'no-vote-in-a-deleted-log': skip },
    'test/engine/startup.test.ts',
    'a node that has deleted its copy of a group only votes again after a checkpoint',
  ),
  // The rule took the member's present role for the role that it was added with.
  scripted(
    'a new address ends the wait for a vote',
    { 'move-keeps-candidacy': [/\?\? \w+\(member\)/, '?? member.role'] },
    'test/core/membership-change.test.ts',
    'a new address changes neither the role of a member nor its candidacy',
  ),
  scripted(
    'a change that costs the quorum is accepted',
    { 'quorum-survives-change': [/=.*/, '= null;'], 'remaining-voters-confirm': skip },
    'test/engine/members.test.ts',
    'a running voter cannot be removed while the group needs it for its quorum',
  ),
  scripted(
    'a voter whose store has failed counts for the quorum after a change',
    { 'remaining-voters-confirm': skip },
    'test/engine/members.test.ts',
    'a voter cannot be removed while the store of another one is down',
  ),
  scripted(
    'the master counts on a voter that has lost votes',
    { 'master-sees-lost-votes': ['!tracker.hasLostVotes(id) && ', ''] },
    'test/engine/members.test.ts',
    'a group keeps a voter that has left main while another one has lost votes in that group',
  ),
  scripted(
    'a checkpoint lacks the executed commands',
    { 'snapshot-has-ids': skip },
    'test/state/group-snapshot.test.ts',
    'a command in a snapshot is not executed again when a second copy is chosen after it',
  ),
  scripted(
    'the group’s time is rounded up again by each proposer',
    { 'group-time-allows-for-rounding': ['1', '0'] },
    'test/engine/group-clock.test.ts',
    'proposers that take turns neither speed the group’s time up nor stop it',
  ),
  scripted(
    'the group’s time trusts fast clocks',
    { 'group-time-allows-for-drift': ['1.05', '1'] },
    'test/engine/group-clock.test.ts',
    'a proposer whose clock is 5% fast does not expire a key early',
  ),
  scripted(
    'a voter whose log differs counts for a quorum',
    { 'other-logs-do-not-answer': never },
    'test/engine/members.test.ts',
    'a voter cannot be removed while the log of another one differs, even on a node that has been busy',
  ),
  scripted(
    'a read uses the answers of a round that began before it',
    {
      'round-has-its-reads': ['reads: ', 'reads: this.current = '],
      'reads-join-next-round': [/^/, 'this.current?.push(read); '],
    },
    'test/engine/machine-queries.test.ts',
    'a read that comes during a round waits for the next one, which serves all waiting reads',
  ),
  scripted(
    'a full disk deletes values that are kept',
    { 'values-outlive-a-full-disk': instead('true') },
    'test/engine/kept-values.test.ts',
    'nodes whose disks fill up together keep the values, and say what to do',
  ),
  scripted(
    'a report from before the decision counts',
    { 'report-follows-decision': instead('') },
    'test/engine/copies.test.ts',
    'a node that runs out of space does not rely on earlier reports',
  ),
  scripted(
    'two nodes delete on each other’s word',
    { 'promise-ends-own-decision': skip },
    'test/engine/copies.test.ts',
    'a node that has promised to keep its copy asks again before it deletes it',
  ),
  scripted(
    'a member that is short of space counts as a copy',
    { 'short-member-is-no-copy': instead('return') },
    'test/engine/copies.test.ts',
    'a member is not removed while the others are short of space',
  ),
  scripted(
    'a voter that is being replaced counts as a copy',
    { 'leaving-member-is-no-copy': skip },
    'test/engine/copies.test.ts',
    'a node keeps its copy while another one is on a voter that is being replaced',
  ),
  scripted(
    'a voter that lags counts as a copy',
    { 'copy-has-all-instances': instead('return') },
    'test/engine/copies.test.ts',
    'a node keeps its copy until a voter that lags has learned the values',
  ),
  scripted(
    'values in memory count as a copy',
    { 'report-is-durable': instead('const end = open;') },
    'test/engine/copies.test.ts',
    'values that a voter has not written yet do not count as a copy',
  ),
  scripted(
    'a damaged record counts as a copy',
    { 'lost-record-is-no-copy': instead(';') },
    'test/engine/copies.test.ts',
    'the others fetch what only a leaving member can read before it is removed',
  ),
  scripted(
    'a member that is down is taken to lack what the others have lost',
    { 'silent-member-might-read': ['? wanted', '? []'] },
    'test/engine/copies.test.ts',
    'a member that is down is not removed while it might have the last readable copy of a value',
  ),
  scripted(
    'a node is ready before a majority has reported',
    { 'ready-needs-a-majority': instead('const hasMajority = true;') },
    'test/engine/copies.test.ts',
    'a restarted node is not ready until a majority has reported',
  ),
  scripted(
    'readiness uses reports from before a removal',
    { 'removals-outdate-reports': instead('false') },
    'test/engine/kept-values.test.ts',
    'a node is not ready when the only member that it knew to have the values is removed',
  ),
  scripted(
    'readiness uses reports from before an eviction',
    { 'losses-outdate-reports': never },
    'test/engine/kept-values.test.ts',
    'a node is not ready when the only member that it knew to have the values evicts them',
  ),
  scripted(
    'every eviction delays readiness',
    { 'losses-outdate-reports': instead('if (gone.length > 0)') },
    'test/engine/kept-values.test.ts',
    'a node that has the values needs no new reports when another member evicts them',
  ),
  scripted(
    'main removes a server that still hosts a group',
    { 'main-waits-for-moves': instead('return [];') },
    'test/engine/copies.test.ts',
    'a removed server stays an observer until its groups have moved',
  ),
  scripted(
    'main removes a server that still votes in another group',
    { 'main-waits-for-votes': instead('return [];') },
    'test/engine/copies.test.ts',
    'a replaced server stays an observer while another group needs its vote',
  ),
  scripted(
    'values count as lost while a member that has them is down',
    { 'loss-needs-all-members': [/=.*/, '= true;'] },
    'test/engine/holes.test.ts',
    'a damaged record is not lost while a member that is down might have it, and a read repairs it',
  ),
  scripted(
    'a node with a new disk believes the members of an old checkpoint',
    { 'loss-needs-current-members': [/\S+canConfirmMembers/, 'true'] },
    'test/engine/holes.test.ts',
    'a node with a new disk reports no loss while its checkpoint lists it as the only member',
  ),
  scripted(
    'a member confirms a loss to a node that lists outdated members',
    { 'outdated-readers-hear-no-loss': [/=.*/, '= found.lacks;'] },
    'test/engine/holes.test.ts',
    'a damaged record is not lost while a member that the reader does not know yet might have it',
  ),
  scripted(
    'a loss is reported by a node that has reason to doubt its members',
    { 'loss-needs-current-members': [/\S+areUnchangedSince\(membersSince\)/, 'true'] },
    'test/engine/holes.test.ts',
    'a node reports no loss while it lacks the part of its log that added the other members',
  ),
  scripted(
    'a loss is reported by a node that is learning its log again',
    { 'lost-log-might-change-members': [/\S+formerOpen/, '0'] },
    'test/engine/holes.test.ts',
    'a node reports no loss while it lacks the part of its log that added the other members',
  ),
  scripted(
    'a loss is reported although no voter has its disk',
    { 'remaining-voters-confirm-loss': [/> 0/, '>= 0'] },
    'test/engine/holes.test.ts',
    'a node with a new disk reports no loss while the members that it has forgotten are down',
  ),
  scripted(
    'a loss is reported although another node has a longer log',
    { 'remaining-voters-confirm-loss': [/=== 0/, '>= 0'] },
    'test/engine/holes.test.ts',
    'the only voter that still has its disk reports no loss while another node has a longer log',
  ),
  scripted(
    'a node forgets its last vote while it is learning its log again',
    { 'vote-outlives-damage': [/\(vote\)/, '(null)'] },
    'test/engine/startup.test.ts',
    'a node that has learned its missing entries again reports its last vote',
  ),
  scripted(
    'a record that no member can read ends the log before it',
    { 'loss-deletes-nothing': after('if (own.lacks !== null && lacking.size > 0) this.forgetBelow(end);') },
    'test/engine/holes.test.ts',
    'a record that is damaged on all members costs only that instance, and a new node copies the rest',
  ),
  scripted(
    'a backup has a hole for a value that the other members trimmed while it ran',
    { 'expired-is-no-hole': ['next >= backupStart(log)', 'true'] },
    'test/engine/node-backup.test.ts',
    'a backup fails if the other members trim the only readable copies of a value while it runs',
  ),
  scripted(
    'a hole covers everything that this node lacks',
    { 'hole-is-what-all-lack': [', ...lacking.values()', ''] },
    'test/engine/holes.test.ts',
    'a hole only has the instances that every member lacks',
  ),
  scripted(
    'a vote that was not chosen is read in a hole',
    { 'holes-are-not-read': ['countBeforeHole(this.#gaps, from, limit)', 'limit'] },
    'test/engine/holes.test.ts',
    'a hole does not bring back a vote that was not chosen',
  ),
  scripted(
    'a hole stays although a member has its values again',
    { 'holes-are-filled': instead('return false;') },
    'test/engine/holes.test.ts',
    'a lost instance is readable again when a member has it, and every node stores it',
  ),
  scripted(
    'compaction deletes a record that it cannot read',
    { 'damaged-records-stay': instead('await this.#remove(oldest);') },
    'test/store/segment-store.test.ts',
    'a record that cannot be read keeps its segment until it can be copied',
  ),
  scripted(
    'a replaced vote stays in its index',
    { 'replaced-votes-are-hidden': instead('if (false)') },
    'test/store/segment-store.test.ts',
    'a missing segment does not bring back a vote that it has replaced',
  ),
  scripted(
    'compact leaves the spare files',
    { 'spares-are-removed': skip },
    'test/store/compact.test.ts',
    'a spare file does not carry trimmed records into a new segment',
  ),
  scripted(
    'compact keeps an old segment as a spare file',
    { 'old-files-are-not-reused': ['this.#reusedFrom', '0'] },
    'test/store/compact.test.ts',
    'trimmed records and removed groups leave all files, while commits continue',
  ),
  scripted(
    'compact fills the disk with copies',
    { 'copies-need-space': instead('false') },
    'test/store/compact.test.ts',
    'without space for the copies, compact fails and the store still takes commits',
  ),
  scripted(
    'each start leaves a segment that is nearly empty',
    { 'sparse-segments-are-copied': instead('if (false)') },
    'test/store/full-disk.test.ts',
    'a crash loop on a disk that is full of kept records does not use up the reserve',
  ),
  scripted(
    'a start on a full disk does not wait for space',
    { 'start-waits-for-space': skip },
    'test/store/full-disk.test.ts',
    'a crash loop on a disk that is full of kept records does not use up the reserve',
  ),
  scripted(
    'a node votes before its peers have said what they know about its store',
    { 'peers-report-first': always },
    'test/engine/old-copy.test.ts',
    'a node with an old copy does not vote while the report of its peer is lost',
  ),
  scripted(
    'an opening that is missing from the store is ignored',
    { 'missing-openings-reveal-copies': instead('(this.#origins[epoch] ?? origin) !== origin') },
    'test/engine/old-copy.test.ts',
    'an old copy is recognized although it crashed during the start that a peer remembers',
  ),
  scripted(
    'an opening that is no longer kept counts as missing',
    { 'old-openings-are-forgotten': instead('false') },
    'test/engine/old-copy.test.ts',
    'a node keeps its vote if a peer only remembers an opening that is too old to be checked',
  ),
  scripted(
    'a node reports its origin before it has stored it',
    { 'origins-are-stored-first': instead('true') },
    'test/engine/old-copy.test.ts',
    'a node that crashes before it has stored its origin keeps its vote',
  ),
  scripted(
    'a node reports its origin before it has checked its store',
    { 'origins-follow-the-check': instead('true') },
    'test/engine/old-copy.test.ts',
    'a peer does not forget the opening that reveals an old copy while its report is lost',
  ),
  scripted(
    'a report is recorded while the group loads',
    { 'reports-wait-for-the-load': ['unknown', 'unwritten'] },
    'test/engine/old-copy.test.ts',
    'a report that arrives while a group loads does not replace what the node remembers',
  ),
  scripted(
    'an old copy confirms a read before its peer has reported',
    { 'read-requests-wait-for-reports': always },
    'test/engine/old-copy.test.ts',
    'a node with an old copy takes no part in a read while the report of its peer is lost',
  ),
  scripted(
    'an old copy answers a read before its peer has reported',
    { 'read-replies-wait-for-reports': always },
    'test/engine/old-copy.test.ts',
    'a node with an old copy takes no part in a read while the report of its peer is lost',
  ),
  // The answer to forward 3 of a dead process was taken for the answer to forward 3 of the next one.
  scripted(
    'every process numbers its forwards from 0',
    { 'forward-numbers-are-new': [/=.*/, '= 0;'] },
    'test/engine/forward-numbers.test.ts',
    'a restarted node does not reuse the numbers of its forwards',
  ),
  // A mistake in the simulated network. No link of the mesh does this, and a refusal with outcome none relies on it.
  scripted(
    'a refused forward arrives again on the next link',
    { 'forwards-do-not-echo': instead('return true;') },
    'test/sim/network.test.ts',
    'a forward can arrive again on the next link, unless it was refused',
  ),
  // A mistake in the checker. A vote at a lower ballot than the one that chose the value may be replaced.
  scripted(
    'the checker takes every vote for a chosen value for one that chose it',
    { 'votes-that-chose': [/ && .*/, ';'] },
    'test/sim/agreement-checker.test.ts',
    'the checker lets a node replace its vote for the chosen value only if that vote did not choose it',
  ),
  scripted(
    'an older checkpoint is installed',
    {
      'newer-offers-only': [/\(.*? \|\| /, '('],
      'install-only-ahead': always,
      'open-may-have-passed': skip,
      'install-only-newer': skip,
    },
    'test/engine/checkpoint-install.test.ts',
    'an offer that arrives after the node has caught up does not roll its state back',
  ),
  // The log stayed too long until the next entry came.
  scripted(
    'entries applied while the store was away are not trimmed',
    { 'trim-after-outage': skip },
    'test/engine/trim-after-outage.test.ts',
    'entries that were applied while the store was down are trimmed when it returns',
  ),
  // After a pause the master compared the member with a position of the past.
  scripted(
    'a member is promoted for what it had long ago',
    { 'old-mark-expires': skip },
    'test/engine/reconciler.test.ts',
    'after a pause, a learner needs more than what was chosen before the pause',
  ),
  scripted(
    'the index of a segment is removed before the segment',
    {
      'segment-goes-before-index': [
        /.*/,
        'await this.#store.disk.remove(positionsFile(segment.number)); segment.isIndexed = false; $&',
      ],
    },
    'test/store/crash-points.test.ts',
    'a segment whose removal was interrupted is not mistaken for one with a missing end',
  ),
  scripted(
    'the index of a segment has its name before it is synced',
    { 'index-is-named-when-synced': [/=.*/, '= path;'], 'index-is-renamed': skip },
    'test/store/crash-points.test.ts',
    'an index that was not synced is not trusted',
  ),
  scripted(
    'votes of other ballots are counted',
    { 'votes-of-this-ballot': skip },
    'test/core/races.test.ts',
    'a late vote for an earlier ballot does not count for the next one',
  ),
  scripted(
    'the lease is counted from when it is applied',
    { 'lease-from-proposal': [/^/, 'state &&= { ...state, startedAtMs: now }; '] },
    'test/engine/lease-keeper.test.ts',
    'the master counts its lease from before it proposed, and the others from when they applied it',
  ),
  scripted(
    'a node takes an outcome that belongs to its former process for its own',
    { 'outcomes-belong-to-a-process': ['report)', '{ ...report, origin: this.#group.origin })'] },
    'test/engine/store-away.test.ts',
    'a restarted node does not mistake an outcome meant for its former process for that of a new command',
  ),
  scripted(
    'command numbers begin again when a group returns to a node',
    { 'numbers-continue': skip },
    'test/engine/placements.test.ts',
    'a server does not repeat its command numbers when a group returns to it',
  ),
  // Its store had failed for another reason. By opening it again it fenced the newer process.
  scripted(
    'an older process opens its store again',
    { 'reopen-needs-the-owner': skip },
    'test/store/memory-disk.test.ts',
    'an older process cannot take the store back by opening it again',
  ),
  scripted(
    'deletes use up the last reserve',
    { 'last-reserve': instead('return SPACE_LEVEL.settings;') },
    'test/engine/last-reserve.test.ts',
    'deletes leave the last reserve to the commands that end the shortage',
  ),
  scripted(
    'a voter spends its last reserve on values that the others can store',
    { 'voters-keep-last-reserve': [/ && .*\)/, ')'] },
    'test/engine/last-reserve.test.ts',
    'a voter at its last reserve stays behind while the others have space',
  ),
  scripted(
    'a node with space proposes whatever the other voters have left',
    { 'proposers-ask-the-majority': always },
    'test/engine/last-reserve.test.ts',
    'a node with space stops when a majority is at its last reserve, and continues when that has space',
  ),
  scripted(
    'a damaged block is accepted',
    { 'block-checksum': withoutLast, 'checkpoint-checksum': skip, 'section-checksum': withoutLast },
    'test/engine/checkpoint-install.test.ts',
    'a checkpoint with a changed byte is not installed, even if it can be read',
  ),
  scripted(
    'a node forgets a page that it copied during a trim',
    { 'copy-outlives-a-trim': [/if \(.*?\)/, 'if (generation === this.#generation)'] },
    'test/engine/kept-values.test.ts',
    'a node knows that it has copied a page if a trim of older entries started during the write',
  ),
  scripted(
    'the log is deleted for a checkpoint that is only in memory',
    { 'trim-needs-stored-checkpoint': instead('return this.#group.replicated.applied;') },
    'test/engine/kept-values.test.ts',
    'a node keeps its log if the store fails before it names the checkpoint that replaces that log',
  ),
  scripted(
    'a full node waits for entries before it takes a checkpoint',
    { 'lost-entries-are-stored': skip },
    'test/engine/state-ahead-of-store.test.ts',
    'a node can take a checkpoint after a failed write even if its store is too full for new entries',
  ),
  scripted(
    'lost entries are written again although they do not fit',
    { 'lost-entries-must-fit': always },
    'test/engine/state-ahead-of-store.test.ts',
    'a node refuses a checkpoint after a failed write if the entries that it lost do not fit',
  ),
  scripted(
    'a node that stops stores the digests of an instance that its log lacks',
    { 'variables-follow-the-log': withoutLast },
    'test/engine/state-ahead-of-store.test.ts',
    'a node keeps its vote if it is stopped before it has the entries that its store has lost',
  ),
  scripted(
    'a checkpoint is taken while that of a peer is installed',
    { 'one-checkpoint-at-a-time': skip },
    'test/engine/state-ahead-of-store.test.ts',
    'the stored checkpoint stays intact if another one is requested during an installation',
  ),
  scripted(
    'any checkpoint is taken for the state before the log',
    { 'log-continues-checkpoint': ['saved + 1', '0 && base === null'] },
    'test/engine/state-ahead-of-store.test.ts',
    'a node that has replaced its damaged checkpoint with one from before its log can restart',
  ),
  scripted(
    'values are copied beyond the end of the stored log',
    { 'copy-needs-stored-log': ['logCache.logStart', '0'] },
    'test/engine/kept-values.test.ts',
    'a node does not copy values into a log that has not reached them',
  ),
  scripted(
    'a copied page undoes a trim',
    { 'trim-outlives-a-copy': skip },
    'test/engine/kept-values.test.ts',
    'a copied page does not bring back the entries that were trimmed during the write',
  ),
  scripted(
    'large values are repeated while a copy is on its way',
    { 'repeats-wait-for-the-link': always },
    'test/engine/slow-links.test.ts',
    'a value is not sent again while it is still in flight',
  ),
  scripted(
    'large values are never repeated',
    { 'lost-copies-are-repeated': never },
    'test/engine/slow-links.test.ts',
    'a large value that was lost is sent again',
  ),
  scripted(
    'the pause after a rejection is too short for a large value',
    { 'pause-outgrows-the-value': instead('0') },
    'test/engine/slow-links.test.ts',
    'two proposers of large values both finish, and neither repeats its vote in a promise',
  ),
  scripted(
    'each repeated prepare is answered with another copy of the vote',
    { 'promises-are-filtered': instead('undefined') },
    'test/engine/slow-links.test.ts',
    'two proposers of large values both finish, and neither repeats its vote in a promise',
  ),
  scripted(
    'a link stays unverified when its peer becomes a member',
    { 'new-members-are-verified': never },
    'test/net/mesh.test.ts',
    'a copy that connected before its id was a member is no longer heard once it is',
  ),
  scripted(
    'a link is verified by any answer at the address of its peer',
    { 'probes-must-find-the-process': always },
    'test/net/mesh.test.ts',
    'a copy that connected before its id was a member is no longer heard once it is',
  ),
  scripted(
    'a snapshot has the time of an instance that has halted',
    { 'captures-see-whole-instances': instead('return this.isConsistent;') },
    'test/state/replicated-state.test.ts',
    'a state that has halted at the first command of an instance answers queries, but has no snapshot or digest',
  ),
  scripted(
    'compaction removes the segment after one without an index',
    { 'segments-wait-for-older-indexes': instead('return segments;') },
    'test/store/segment-store.test.ts',
    'a record that could not be read for a while survives a restart, although its segment has no index',
  ),
  scripted(
    'a restore appends the waiting events of an erased stream unchanged',
    { 'erasure-enters-the-outbox': instead('chunks: state.chunks') },
    'test/features/streams/machine-events.test.ts',
    'a restore erases the waiting events of an erased stream, and no others',
  ),
];
