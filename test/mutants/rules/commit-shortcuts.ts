/** The shortcuts of commits and truncations give the same rows as the plain code. */
import type { Mutant } from '../mutant.ts'

const WITH_HEAD: Mutant['test'] = [
  'test/workers/writes/truncation.test.ts',
  'a truncation writes the same batch with and without the head',
]

export const COMMIT_SHORTCUT_MUTANTS: readonly Mutant[] = [
  {
    rule: 'an id in stock that has aged is not given',
    file: 'src/main/api/id-stock.ts',
    find: ' || !this.#isFresh(refill)) return undefined',
    replacement: ') return undefined',
    test: ['test/main/api/id-stock.test.ts', 'gives only ids that have arrived and are fresh'],
  },
  {
    rule: 'the records of a partition count in the hash of its objects',
    file: 'src/workers/writes/add-request.ts',
    find: 'if (this.recordCount > 0) hash.add(this.#recordsHash)',
    replacement: '',
    test: ['test/workers/writes/add-objects.test.ts', 'have the bytes of the plain encoders'],
  },
  {
    rule: 'a new term makes later truncations read the terms',
    file: 'src/workers/writes/add-objects.ts',
    find: 'if (firstStart < heads.secondTermStart(head))',
    replacement: 'if (false)',
    test: WITH_HEAD,
  },
  {
    rule: 'a truncation to the start of the second term drops the first',
    file: 'src/workers/writes/truncation.ts',
    find: 'after.startOffset >= secondTermStart',
    replacement: 'after.startOffset > secondTermStart',
    test: WITH_HEAD,
  },
]
