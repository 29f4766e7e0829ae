/** The rules by which both brokers refuse batches in an overload. */
import type { Mutant } from '../mutant.ts'

const SHEDDING = 'broker/test/log/shedding.test.ts'
const BROKER = 'broker/test/log/overload.test.ts'
const LOG = 'broker/test/leaderless/overload.test.ts'

export const SHEDDING_MUTANTS: readonly Mutant[] = [
  {
    rule: 'no batch overtakes a refused one',
    file: 'broker/src/log/upload/shedder.ts',
    find: 'if (this.#holdsBack(place, offer.batch, now)) return undefined',
    replacement: '',
    test: [SHEDDING, 'no batch overtakes a refused one'],
  },
  {
    rule: 'a refused batch keeps its age',
    file: 'broker/src/log/upload/shedder.ts',
    find: 'now - madeAt',
    replacement: '0',
    test: [SHEDDING, 'producers get equal bytes'],
  },
  {
    rule: 'only a standing backlog is an overload',
    file: 'broker/src/log/upload/upload-backlog.ts',
    find: '(sizeBytes <= LIGHT_BYTES || !this.#stands(now))',
    replacement: 'sizeBytes <= LIGHT_BYTES',
    test: [SHEDDING, 'a burst is no overload'],
  },
  {
    rule: 'no queued batch overtakes one that has expired',
    file: 'broker/src/log/upload/fair-queue.ts',
    find: 'if (entry.expiresAt === undefined) entries.push(entry)',
    replacement: 'if ((entry.expiresAt ?? Infinity) > clock.monotonicMs()) entries.push(entry)',
    test: [SHEDDING, 'entries expire with its first'],
  },
  {
    rule: 'a batch with acks=0 is not shed',
    file: 'broker/src/requests/produce.ts',
    find: 'acks === 0 || !client.connection',
    replacement: '!client.connection',
    test: [BROKER, 'queued batches expire'],
  },
  {
    rule: 'a program that relies on ready() is not shed',
    file: 'broker/src/leaderless/produce/intake.ts',
    find: 'this.#isPaced = true',
    replacement: '',
    test: [LOG, 'a program that relies on ready'],
  },
  {
    rule: 'close() sees the progress of running uploads',
    file: 'broker/src/leaderless/produce/open-uploads.ts',
    find: 'this.#storedCount + this.#putSteps',
    replacement: 'this.#storedCount',
    test: [LOG, 'outlasts an upload of a minute'],
  },
]
