/** A read in a cluster has its consistency, and keeps its place among its caller's writes. */
import type { Mutant } from '../mutant.ts'

const SHARD = 'test/main/cluster/cluster-shard.test.ts'
const COUNTS = 'test/store/cluster/confirmations.test.ts'
const LEASE = 'test/main/attached/owner-confirmations.test.ts'

export const CLUSTER_READ_MUTANTS: readonly Mutant[] = [
  {
    rule: "a leader's result counts only if it is confirmed in the same term",
    file: 'src/main/shard/read-route.ts',
    find: 'led === term ?',
    replacement: 'led !== UNCONFIRMED ?',
    test: [SHARD, 'a leader holds'],
  },
  {
    rule: "a leader's error waits for the confirmation",
    file: 'src/main/shard/read-route.ts',
    find: 'if (outcome instanceof Promise) outcome.catch(ignore)',
    replacement: 'if (outcome instanceof Promise) return outcome',
    test: [SHARD, 'a leader holds'],
  },
  {
    rule: 'a forwarded read counts only if the leader is confirmed in the same tenure',
    file: 'src/main/cluster/members.ts',
    find: 'shard.tenure !== tenure',
    replacement: 'false',
    test: [SHARD, 'a forwarded read begins'],
  },
  {
    rule: 'a leader searches only if it shows all committed rows',
    file: 'src/main/cluster/members.ts',
    find: ' || batches.hasOwnUpTo(node.commit(shard))',
    replacement: '',
    test: [SHARD, 'committed rows that are not visible'],
  },
  {
    rule: "a leader's read is retried if an earlier write comes back",
    file: 'src/main/cluster/member-reads.ts',
    find: 'if (!hasLostWrite()) return result',
    replacement: 'return result',
    test: [SHARD, 'is void if a write has come back'],
  },
  {
    rule: 'a forwarded read is retried if an earlier write comes back',
    file: 'src/main/cluster/member-reads.ts',
    find: 'isRefused || isFirst ||',
    replacement: 'true ||',
    test: [SHARD, 'is void if a write has come back'],
  },
  {
    rule: 'a follower searches only after a confirmation',
    file: 'src/main/shard/read-route.ts',
    find: 'isConfirmed(led) ?',
    replacement: 'true ?',
    test: [SHARD, 'a follower searches'],
  },
  {
    rule: 'a follower forwards a read ahead of a write that could change it',
    file: 'src/main/cluster/leader-client.ts',
    find: '!this.forwardReadsAheadOf(bytes)',
    replacement: 'false',
    test: [COUNTS, 'a follower forwards only'],
  },
  {
    rule: 'a thread forwards a read ahead of a write that could change it',
    file: 'src/main/attached/attached-shard.ts',
    find: 'this.#route.forwardAheadOf(write)',
    replacement: '',
    test: [COUNTS, 'a thread of a follower forwards'],
  },
  {
    rule: 'a read that waits for a leader goes before later writes',
    file: 'src/main/cluster/leader-client.ts',
    find: 'this.#waiting.beginReadsBefore(number)',
    replacement: '',
    test: ['test/main/cluster/leader-client.test.ts', 'reads that wait for a leader keep'],
  },
  {
    rule: "a 'leader' read on a follower needs no quorum",
    file: 'src/main/shard/read-route.ts',
    find: "confirm(read.consistency === 'leader')",
    replacement: 'confirm(false)',
    test: [COUNTS, 'a follower forwards only'],
  },
  {
    rule: 'a barrier allows stale reads only after a confirmation',
    file: 'src/main/cluster/member-reads.ts',
    find: "? 'stale' : 'linearizable'",
    replacement: "? 'stale' : 'stale'",
    test: [COUNTS, 'a barrier that is not confirmed'],
  },
  {
    rule: 'the published lease ends before another member is told to lead',
    file: 'src/main/replication/raft-node.ts',
    find: 'this.#owners[number].onLease?.()',
    replacement: '',
    test: [COUNTS, 'a thread reads by the lease'],
  },
  {
    rule: 'no lease is published while committed rows are not visible',
    file: 'src/main/sharing/shared-shard.ts',
    find: 'term === 0 ? 0 : ',
    replacement: '',
    test: [LEASE, 'no lease is published'],
  },
  {
    rule: "a thread's lease runs out without the main thread",
    file: 'src/main/attached/owner-confirmations.ts',
    find: ' && clock.monotonicMs() + this.#aheadMs < leaseEndMs',
    replacement: '',
    test: [LEASE, 'a lease ends'],
  },
  {
    rule: 'a thread never overestimates the rest of a lease',
    file: 'src/main/attached/owner-confirmations.ts',
    find: 'receivedAt - askedAt',
    replacement: 'receivedAt - clock.monotonicMs()',
    test: [LEASE, 'a lease ends'],
  },
  {
    rule: "a thread's read shares no question that was posted before it",
    file: 'src/main/attached/owner-confirmations.ts',
    find: 'this.#unposted[Number(isOptional)] = undefined',
    replacement: '',
    test: [LEASE, 'reads share only'],
  },
]
