/** Where two threads meet, each gets its own responses, and keeps what it has borrowed. */
import type { Mutant } from '../mutant.ts'

const TRUNCATIONS = 'test/workers/waiting-truncations.test.ts'
const FILES = 'test/shared/tables/table-files.test.ts'
const COMMIT = 'test/main/shard/commit.test.ts'

export const THREAD_MUTANTS: readonly Mutant[] = [
  {
    rule: 'an id that has aged during its refill is not given',
    file: 'src/main/api/id-stock.ts',
    find: 'if (this.#isFresh(refill)) return',
    replacement: 'return',
    test: ['test/main/api/id-stock.test.ts', 'an id has half of its lifetime left'],
  },
  {
    rule: 'truncations of two threads share no write',
    file: 'src/workers/waiting-truncations.ts',
    find: 'caller !== this.#caller || ',
    replacement: '',
    test: [TRUNCATIONS, 'each get their own responses'],
  },
  {
    rule: 'truncations of two gates share no write',
    file: 'src/workers/waiting-truncations.ts',
    find: ' || hasOtherGate',
    replacement: '',
    test: [TRUNCATIONS, 'through different gates'],
  },
  {
    rule: 'the calls of a shared write wait for the commit of its rows',
    file: 'src/workers/shared-answers.ts',
    find: 'batch === undefined ? RESPONSE.answer : RESPONSE.proposal',
    replacement: 'RESPONSE.answer',
    test: [TRUNCATIONS, 'wait for its commit'],
  },
  {
    rule: "the main thread's calls of a shared write get one response",
    file: 'src/workers/shared-answers.ts',
    find: 'batch !== undefined && caller === undefined',
    replacement: 'false',
    test: [TRUNCATIONS, 'wait for its commit'],
  },
  {
    rule: "the rows of an attached thread's shared write reach the log",
    file: 'src/workers/shared-answers.ts',
    find: 'if (batch !== undefined) main.join(shard, gate, generation, batch)',
    replacement: '',
    test: [TRUNCATIONS, 'wait for its commit'],
  },
  {
    rule: 'a shared write without rows wakes its caller',
    file: 'src/workers/shared-answers.ts',
    find: 'record.view(), batch === undefined',
    replacement: 'record.view(), false',
    test: [TRUNCATIONS, 'wake the caller'],
  },
  {
    rule: 'rows of attached threads are not proposed in a later tenure',
    file: 'src/main/shard/commit.ts',
    find: 'sharing?.tenureOf(gate)',
    replacement: 'this.#shard.tenure',
    test: [COMMIT, 'in the tenure of their gate'],
  },
  {
    rule: 'rows that are not proposed leave the worker',
    file: 'src/main/shard/commit.ts',
    find: 'if (sentInGeneration === generation) owner.onLostRows()',
    replacement: '',
    test: [COMMIT, 'in the tenure of their gate'],
  },
  {
    rule: 'closing all table files spares a descriptor that a loader reads',
    file: 'src/shared/tables/table-files.ts',
    find: 'this.#open.values()) this.giveBack(file)',
    replacement: 'this.#open.values()) closeSync(file.fd)',
    test: [FILES, 'until its last loan ends'],
  },
  {
    rule: 'closing one table file spares a descriptor that a loader reads',
    file: 'src/shared/tables/table-files.ts',
    find: 'this.#open.delete(name)\n    this.giveBack(file)',
    replacement: 'this.#open.delete(name)\n    closeSync(file.fd)',
    test: [FILES, 'a lent file stays open'],
  },
]
