// Mistakes in deciding whether Redis has lost writes. Their tests need redis-server.
import { instead, type Mutant, never, type Planted, scripted, skip } from './mutant.js';

const ofFailover = (name: string, changes: Planted['changes'], test: string): Mutant =>
  scripted(name, changes, 'test/store/redis-failover.test.ts', `redis: ${test}`);

const ofDurability = (name: string, changes: Planted['changes'], test: string): Mutant =>
  scripted(name, changes, 'test/store/redis-durability.test.ts', `redis: ${test}`);

export const REDIS_MUTANTS: readonly Mutant[] = [
  ofDurability(
    'the answer of Redis counts as a sync',
    { 'writes-wait-for-the-sync': instead('return true;') },
    'a commit that Redis answers before its sync is not acknowledged, and its loss costs no vote',
  ),
  ofDurability(
    'WAITAOF replaces the check of the settings',
    { 'writes-check-the-settings': never },
    'weaker settings stop the acknowledgments, even if WAITAOF confirms the write',
  ),
  ofDurability(
    'the settings of a Redis with io-threads count as proof',
    { 'threads-need-waitaof': instead('false') },
    'io-threads are refused without WAITAOF',
  ),
  ofDurability(
    'a declared Redis may turn its file off',
    { 'writes-need-a-file': never },
    'without WAITAOF, a server that hides its settings is refused once it has no file',
  ),
  ofDurability(
    'every rewrite of Redis counts as routine',
    { 'rewrites-must-be-routine': instead('return true;') },
    'without WAITAOF, no commit is acknowledged while the file is created again',
  ),
  ofDurability(
    'no rewrite of Redis counts as routine',
    { 'rewrites-must-be-routine': instead('return false;') },
    'a routine rewrite delays no commit and no reopening, and with WAITAOF no start',
  ),
  ofFailover(
    'every promoted replica is trusted',
    { 'promotions-need-a-clean-stop': never },
    'a node loses its vote if the promoted replica lacks the end of the last run',
  ),
  ofFailover(
    'a full synchronization copies the evidence of a master',
    { 'replicas-cannot-copy-the-evidence': instead('') },
    'a replica that was restarted right after its first copy does not pass for the master',
  ),
  ofFailover(
    'a declared service has lossless failovers',
    { 'lossless-failovers-are-declared': ['failovers', 'durability'] },
    'a store that was not closed only keeps its vote if lossless failovers are declared',
  ),
  ofFailover(
    'a replica may keep the evidence of a restarted master',
    { 'takeovers-reach-replicas': ['wasRestarted || ', ''] },
    'a store does not open while a connected replica has the evidence of a restarted master',
  ),
  ofFailover(
    'a takeover leaves the evidence of a restarted master as it is',
    { 'restarts-are-recorded': never },
    'a replica that has copied a restarted master does not pass for it after a takeover',
  ),
  ofFailover(
    'a process in doubt vouches for its server',
    { 'only-trusted-servers-are-vouched-for': instead('true') },
    'a restart of a promoted replica does not hide a doubt that is not in the log yet',
  ),
  ofFailover(
    'a rewrite of the append-only file drops the evidence of a master for good',
    { 'rewrites-are-followed': never },
    'a killed node keeps its vote if its master was restarted after a rewrite',
  ),
  ofFailover(
    'no promoted replica is trusted',
    { 'promotions-need-a-clean-stop': [' && !wasClosed', ''] },
    'a store that was closed cleanly keeps its vote after a failover',
  ),
  ofFailover(
    'the mark of a clean stop outlasts a takeover',
    { 'marks-are-checked': instead('record.closed !== null') },
    'a node loses its vote if the promoted replica only has the takeover of the last run',
  ),
  ofFailover(
    'the mark of a clean stop is valid after a lost write',
    { 'changes-follow-all-earlier-ones': instead('changesMin: 0') },
    'a clean stop does not hide a lost write if the answer to its first attempt is lost',
  ),
  ofFailover(
    'a change is sent before the previous one was answered',
    { 'changes-run-one-at-a-time': instead('return change();') },
    'a node notices a failover between two concurrent writes, even if the second answer is lost',
  ),
  ofFailover(
    'the mark of a clean stop is sent before the previous change was answered',
    { 'marks-wait-for-the-last-change': instead('this.#owner.close(connection)') },
    'a clean stop does not hide a lost write whose answer was still in flight',
  ),
  ofFailover(
    'changes whose loss does no harm are counted',
    { 'harmless-changes-are-not-counted': ['execUncounted', 'exec'] },
    'a failover that only loses shown entries and the shrinking of a file loses no write',
  ),
  ofFailover(
    'a takeover does not check the count of changes that it read',
    { 'takeovers-follow-what-was-read': instead('const changesMin = 0;') },
    'a running node notices a write that a service with lossless failovers loses during a takeover',
  ),
  ofFailover(
    'a takeover does not check that the server is still the same',
    { 'takeovers-stay-on-one-server': never },
    'a node notices a failover between checking the server and reading the store',
  ),
  ofFailover(
    'a takeover trusts a record that another server has shown',
    { 'takeovers-stay-on-one-server': never, 'takeovers-follow-what-was-read': instead('const changesMin = 0;') },
    'a node notices a failover between reading the store and taking it over',
  ),
  ofFailover(
    'a store in doubt is marked as stopped cleanly',
    { 'marks-need-trust': [' && this.#doubt === null', ''] },
    'a clean stop does not hide an earlier failover',
  ),
  ofFailover(
    'a node that cannot wait for replicas marks its clean stop',
    { 'marks-need-trust': ['this.#mayMarkClosed && ', ''] },
    'a clean stop proves nothing if the node cannot wait for replicas',
  ),
  ofFailover(
    'a takeover accepts a server that it doubts',
    { 'takeovers-record-trusted-servers': [' && this.#doubt === null', ''] },
    'a process that finds its takeover undone and dies does not hide that from the next one',
  ),
  ofFailover(
    'a store opens before its replicas have the takeover',
    { 'takeovers-reach-replicas': instead('0') },
    'a store does not open while a connected replica still shows its clean stop',
  ),
  ofFailover(
    'only the first takeover after a clean stop waits for the replicas',
    { 'takeovers-reach-replicas': ['record.closed !== null', 'record.closed === record.owner'] },
    'a node also waits for the replica if its predecessor died while waiting',
  ),
  ofFailover(
    'a takeover that was undone looks like one by another process',
    { 'undone-takeovers-are-losses': ['isUndone', 'false'] },
    'a node notices that its takeover was undone while its connection stayed open',
  ),
  scripted(
    'a store is not marked as closed if its connection turns out to be dead',
    { 'marks-are-tried-again': instead('if (connection === null && this.#owner.canMarkClosed)') },
    'test/store/redis-failover.test.ts',
    'redis: a store keeps its vote if it only notices a failover while it closes',
  ),
  scripted(
    'any Redis Cluster at a remembered address is used',
    { 'remembered-servers-are-recognized': never },
    'test/store/redis-cluster.test.ts',
    'redis: stores and claims find a replica that joined later, when the server in the address is gone',
  ),
  scripted(
    'a waiting write undoes a durable one',
    { 'durable-writes-come-last': skip },
    'test/store/redis-store.test.ts',
    'redis: a write that waits for the next commit does not undo a later, durable one',
  ),
];
