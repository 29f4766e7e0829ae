/** Members do not take something slow for dead, and their patience costs no safety. */
import type { Mutant } from '../mutant.ts'

const SEEDS: Mutant['test'] = ['test/simulation/nodes/progress.test.ts', 'slow clusters finish']
const TIMEOUTS = 'test/simulation/nodes/timeouts.test.ts'
const READS = 'test/main/replication/group-reads.test.ts'

export const PROGRESS_MUTANTS: readonly Mutant[] = [
  {
    rule: "a read's overdue question is kept",
    file: 'src/main/replication/group-reads.ts',
    find: 'const context = this.#context++',
    replacement:
      'if (isOverdue) for (const old of this.#asked.keys()) this.drop(old)\n' +
      'const context = this.#context++',
    test: SEEDS,
  },
  {
    rule: 'a late answer releases no later read',
    file: 'src/main/replication/group-reads.ts',
    find: 'if (asked > context) break',
    replacement: '',
    test: [READS, 'a late answer releases'],
  },
  {
    rule: 'an answer to an unknown question releases no read',
    file: 'src/main/replication/group-reads.ts',
    find: 'if (!this.#asked.has(context)) return',
    replacement: '',
    test: [READS, 'an answer releases the earlier'],
  },
  {
    rule: 'a probe is repeated without its entries',
    file: 'src/main/raft/options.ts',
    find: 'emptyRetries: true',
    replacement: 'emptyRetries: false',
    test: SEEDS,
  },
  {
    rule: 'heartbeats overtake bulk data',
    file: 'src/main/net/connection.ts',
    find: 'this.bypass?.offer(group, message)',
    replacement: '',
    test: SEEDS,
  },
  {
    rule: 'copies of heartbeats count only while the main connection moves',
    file: 'src/main/net/bypass.ts',
    find: 'if (this.#isMainMoving()) ',
    replacement: '',
    test: [TIMEOUTS, 'a leader that fails under load'],
  },
  {
    rule: 'the receiver of bulk data reports its progress',
    file: 'src/main/net/connection.ts',
    find: 'isPartial || isBulk',
    replacement: 'isPartial',
    test: [TIMEOUTS, 'small frames that queue'],
  },
  {
    rule: "a leader's confirmation gets the time of a call",
    file: 'src/main/cluster/confirmed-reads.ts',
    find: '!next.hasEnded && ',
    replacement: 'false && ',
    test: [TIMEOUTS, 'a read keeps its place through a pause'],
  },
  {
    rule: 'a leader does not read again after a timeout',
    file: 'src/main/shard/read-route.ts',
    find: 'led !== TIMED_OUT',
    replacement: 'true',
    test: [TIMEOUTS, 'a read whose quorum is slow'],
  },
  {
    rule: 'a forwarded read is held for as long as its caller waits',
    file: 'src/main/cluster/members.ts',
    find: 'confirmed(number, dueMs)',
    replacement: 'confirmed(number)',
    test: [TIMEOUTS, 'a read whose quorum is slow'],
  },
  {
    rule: 'limits between members grow with the election timeout',
    file: 'src/main/net/network-limit.ts',
    find: 'Math.max(1, ',
    replacement: 'Math.min(1, ',
    test: [TIMEOUTS, 'members that are 3 s apart'],
  },
  {
    rule: 'a failed transfer does not keep an idle group in its joint configuration',
    file: 'src/main/replication/group-placement.ts',
    find: 'configuration.autoLeave && applied === core.lastIndex',
    replacement: 'false',
    test: ['test/main/replication/group-placement.test.ts', 'an idle group leaves its joint'],
  },
]
