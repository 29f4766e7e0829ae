/** What an operator acts on is true: readiness, health, and the figures that are bounds. */
import type { Mutant } from '../mutant.ts'

export const REPORT_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a ready node has every write up to its target',
    file: 'src/main/node/readiness.ts',
    find: 'visibleSequence < target',
    replacement: 'visibleSequence + 1 < target',
    test: ['test/main/node/readiness.test.ts', 'a node needs every write'],
  },
  {
    rule: 'a learner is not ready',
    file: 'src/main/node/readiness.ts',
    find: "if (own.some(({ replica }) => !replica.isVoter)) return 'joining'",
    replacement: '',
    test: ['test/main/node/readiness.test.ts', 'a replacement is ready'],
  },
  {
    rule: 'a healthy cluster has no lagging member',
    file: 'src/main/node/overview.ts',
    find: 'lagging.includes(nodeId) || ',
    replacement: '',
    test: ['test/store/cluster/readiness.test.ts', 'a node that lacks a single write'],
  },
  {
    rule: 'a learner votes only with every entry of its round',
    file: 'src/main/replication/placement.ts',
    find: 'matchOf(member) < goal',
    replacement: 'matchOf(member) + 1 < goal',
    test: ['test/main/replication/placement.test.ts', 'new members learn first'],
  },
  {
    rule: 'a read replica lists the tail before it reads the pointer',
    file: 'src/main/read-replica/shard-follower.ts',
    find: 'const listed = await listing',
    replacement: 'const listed = await this.#list(this.#listedTo)',
    test: ['test/main/read-replica/lag.test.ts', 'the lag is never less'],
  },
  {
    rule: 'the lag of a read replica counts writes that are only listed',
    file: 'src/main/read-replica/shard-follower.ts',
    find: 'Math.max(most, last)',
    replacement: 'Math.min(most, last)',
    test: ['test/main/read-replica/lag.test.ts', 'the lag is never less'],
  },
  {
    rule: 'the recovery point counts a flush that is not announced',
    file: 'src/main/storage/recovery-point.ts',
    find: 'flushedSince ?? memtables',
    replacement: 'memtables',
    test: ['test/simulation/nodes/recovery-point.test.ts', 'a flush counts only when'],
  },
  {
    rule: 'the recovery point counts inherited writes from their commit',
    file: 'src/main/storage/recovery-point.ts',
    find: 'if (!isStored(tenure.sequenceBefore)) return ageMs(coveredAt)',
    replacement: '',
    test: ['test/simulation/nodes/recovery-point.test.ts', 'a new leader knows the age'],
  },
]
