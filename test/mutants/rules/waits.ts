/** The rules of fetches that wait: for appends, for slow shards, and for room on a connection. */
import type { Mutant } from '../mutant.ts'

const PARTIAL = 'test/store/append/partial.test.ts'

export const WAIT_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a partial fetch searches memory only after a confirmation',
    file: 'src/main/api/partial-fetch.ts',
    find: "if (needed === 'stale') planFromMemory",
    replacement: 'planFromMemory',
    test: [PARTIAL, 'that no leader confirms'],
  },
]
