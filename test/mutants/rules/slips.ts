/** Each mutant takes a whole guard away, as in 0.11.0. The simulation of slips must find the loss. */
import type { Mutant } from '../mutant.ts'

const SLIPS = 'test/simulation/shared-objects/procedures/procedures.test.ts'

export const SLIP_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a retirement compares all relatives, and not only splits',
    file: 'src/main/lineage/retirement-losses.ts',
    find: 'const hasSplit = forks.some(isSplit)',
    replacement: 'const hasSplit = forks.some(isSplit)\nif (!hasSplit) return []',
    test: [SLIPS, 'any relative retires any other'],
  },
  {
    rule: 'members do not go on from snapshots of their volumes',
    file: 'src/main/lineage/bucket-floor.ts',
    find: 'if (lack === undefined) continue',
    replacement: 'continue',
    test: [SLIPS, 'volumes return from snapshots'],
  },
  {
    rule: 'no change of members takes the leader from a shard',
    file: 'src/main/replication/group-placement.ts',
    find: 'if (blocks(silent)) return silent',
    replacement: '',
    test: [SLIPS, 'members change beside a dead one'],
  },
]
