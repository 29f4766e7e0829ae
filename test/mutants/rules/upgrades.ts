/** What the programs and the data of earlier releases rely on. */
import type { Mutant } from '../mutant.ts'

const ORDER = 'test/main/shard/writes-under-way.test.ts'
const FORMAT = 'test/store/data-format.test.ts'

export const UPGRADE_MUTANTS: readonly Mutant[] = [
  {
    rule: "writeOrder 'partition' keeps the order of calls to one partition",
    file: 'src/main/options/read-order.ts',
    find: "if (readOrder === 'partition')",
    replacement: "if ([readOrder, writeOrder].includes('partition'))",
    test: [ORDER, 'only readOrder partition lets a read of a log pass'],
  },
  {
    rule: "a member's claim holds the data format",
    file: 'src/main/bootstrap/node-claim.ts',
    find: 'writerOf(options.options)',
    replacement: 'writerOf({})',
    test: [FORMAT, 'one member holds the format'],
  },
  {
    rule: "a replica's lease holds the data format",
    file: 'src/main/node/data-format.ts',
    find: '...holders.map(one => one.dataFormatMax)',
    replacement: '...ofMembers.map(one => one.dataFormatMax)',
    test: [FORMAT, 'a read replica holds the format'],
  },
  {
    rule: 'a load holds the data format in its tables',
    file: 'src/main/cli/offline/load.ts',
    find: 'tableVersionOf(dataFormatOf(cluster))',
    replacement: 'tableVersionOf(dataFormatOf(cluster) + 1)',
    test: [FORMAT, 'the option cannot lower a format, but a load can'],
  },
]
