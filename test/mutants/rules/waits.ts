/** The rules of fetches that wait: for appends, for slow shards, and for room on a connection. */
import type { Mutant } from '../mutant.ts'

const FETCH = 'test/store/append/plan-fetch.test.ts'
const PARTIAL = 'test/store/append/partial.test.ts'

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
]
