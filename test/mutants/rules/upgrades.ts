/** What the programs and the data of earlier releases rely on. */
import type { Mutant } from '../mutant.ts'

const ORDER = 'test/main/shard/writes-under-way.test.ts'

export const UPGRADE_MUTANTS: readonly Mutant[] = [
  {
    rule: "writeOrder 'partition' keeps the order of calls to one partition",
    file: 'src/main/options/read-order.ts',
    find: "if (readOrder === 'partition')",
    replacement: "if ([readOrder, writeOrder].includes('partition'))",
    test: [ORDER, 'only readOrder partition lets a read of a log pass'],
  },
]
