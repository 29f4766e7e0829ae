/** The rules of fetches that wait: for appends, for slow shards, and for room on a connection. */
import type { Mutant } from '../mutant.ts'

const CLUSTER = 'test/store/append/cluster.test.ts'
const FED = 'test/main/shard/fed-log-watches.test.ts'
const SERVED = 'test/main/cluster/served-feeds.test.ts'
const FETCH = 'test/store/append/plan-fetch.test.ts'
const PARTIAL = 'test/store/append/partial.test.ts'
const SHARED = 'test/store/append/shared-reads.test.ts'
const SIMULATED = 'test/simulation/nodes/fetches.test.ts'

export const WAIT_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a partial fetch searches memory only after a confirmation',
    file: 'src/main/api/partial-fetch.ts',
    find: "if (needed === 'stale') planFromMemory",
    replacement: 'planFromMemory',
    test: [PARTIAL, 'that no leader confirms'],
  },
  {
    rule: 'a change during the read of a waiting fetch counts',
    file: 'src/main/api/fetch-wait.ts',
    find: 'if (watcher.needsRead) this.count(watcher)',
    replacement: 'void watcher',
    test: [FETCH, 'during a later read counts'],
  },
  {
    rule: "an attached thread's fetch misses no append between two of its polls",
    file: 'src/main/shard/log-feed.ts',
    find: 'if (this.#changes.size === 0) {',
    replacement: 'if (added.length === 0) {',
    test: [FED, 'between two polls are kept'],
  },
  {
    rule: 'the appends between two polls add up',
    file: 'src/main/shard/log-feed.ts',
    find: 'sumOf(this.#changes.get(id), change)',
    replacement: 'change',
    test: [FED, 'between two polls are kept'],
  },
  {
    rule: 'a late watcher learns of a change that its thread was told before',
    file: 'src/main/shard/fed-log-watches.ts',
    find: 'watcher.changed(anyChange(sequence))',
    replacement: '',
    test: [FED, 'no change is lost'],
  },
  {
    rule: 'a failed poll begins a new feed',
    file: 'src/main/shard/fed-log-watches.ts',
    find: 'undefined) this.#retryLater()',
    replacement: 'undefined) this.#planPoll()',
    test: [FED, 'no change is lost'],
  },
  {
    rule: 'a feed takes no poll behind a gap',
    file: 'src/main/cluster/served-feeds.ts',
    find: ' || served.nextSerial++ !== poll.serial',
    replacement: '',
    test: [SERVED, 'a feed ends at a gap'],
  },
  {
    rule: "a dead node's feed expires",
    file: 'src/main/cluster/served-feeds.ts',
    find: 'setTimer(served, this.#expiryMs, () => this.forget(peer))',
    replacement: '',
    test: [SERVED, 'a feed ends at a gap'],
  },
  {
    rule: 'a write waits for the queued reads that it could change',
    file: 'src/main/cluster/queued-reads.ts',
    find: 'return reads.holdsUpWrite',
    replacement: 'return false',
    test: [CLUSTER, 'more fetches than a connection takes'],
  },
  {
    rule: 'a fetch shares only a read of its own consistency',
    file: 'src/main/api/fetch-reader.ts',
    find: 'this.#gatherers[consistency].get(shard)',
    replacement: 'this.#gatherers.linearizable.get(shard)',
    test: [SHARED, 'shared reads'],
  },
  {
    rule: 'a fetch that keeps its order with writes is not gathered',
    file: 'src/main/api/fetch-reader.ts',
    find: 'if (call.passesWrites !== true) return false',
    replacement: '',
    test: [SHARED, 'shared reads'],
  },
  {
    rule: 'a plan that the limit of a shared read has cut is read again',
    file: 'src/main/api/shared-read.ts',
    find: 'end > cutAt',
    replacement: 'false',
    test: [SHARED, 'shared reads'],
  },
  {
    rule: 'a cold partition shares no further read',
    file: 'src/main/api/shared-read.ts',
    find: 'forgetTails(this.#queries)',
    replacement: '',
    test: [SHARED, 'shared reads'],
  },
  {
    rule: 'a shared read is confirmed by a quorum',
    file: 'src/main/api/shared-read.ts',
    find: 'this.#queries, this.#consistency,',
    replacement: "this.#queries, 'leader',",
    test: [SIMULATED, 'without a quorum'],
  },
  {
    rule: 'a change ends the delay of a late start',
    file: 'src/main/api/late-starts.ts',
    find: 'if (change.sequence > sequence) onChange()',
    replacement: '',
    test: [SIMULATED, 'commit together'],
  },
]
