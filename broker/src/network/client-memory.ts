/**
 * The memory that all connections of a broker share. Each kind of work has a budget of its own, so
 * that one which is stuck does not hold up the others: a bucket that has stopped fills `produce`
 * and `backlogs`, and consumers that have stopped fill `answers`.
 */
import type { BufferPool } from '../memory/buffer-pool.ts'
import type { MemoryShares } from '../memory/shares.ts'
import { MemoryBudget } from './memory-budget.ts'
import { RequestBudget } from './request-budget.ts'

/** A request of the greatest number of elements may take about a quarter of the memory. */
const BYTES_AN_ELEMENT = 4096
const ELEMENTS_LEAST = 32_768
const SPARE_ANSWER_SHARE = 1 / 4

export interface ClientMemory {
  /** Requests are read into these. */
  readonly buffers: BufferPool
  /** Produce requests, until they are answered. */
  readonly produce: RequestBudget
  /** Other requests that are not small, until they are answered. */
  readonly requests: RequestBudget
  /** Answers, until clients have read them. Only fetches wait for it. */
  readonly answers: MemoryBudget
  /** The same for answers that describe topics, groups or configs. */
  readonly descriptions: MemoryBudget
  /** The extents that fetches wait for. They lie in the read cache, which cannot free them. */
  readonly backlogs: MemoryBudget
  /** The same for new records, while `backlogs` is full. */
  readonly newRecords: MemoryBudget
  /** The most elements in all arrays of a request. */
  readonly elementsMax: number
}

type Shares = Pick<
  MemoryShares,
  'produceBytes' | 'requestBytes' | 'answerBytes' | 'descriptionBytes'
>

export function clientMemoryOf(
  memoryBytesMax: number,
  shares: Shares,
  buffers: BufferPool,
): ClientMemory {
  return {
    buffers,
    produce: new RequestBudget(shares.produceBytes),
    requests: new RequestBudget(shares.requestBytes),
    answers: new MemoryBudget(shares.answerBytes, SPARE_ANSWER_SHARE),
    descriptions: new MemoryBudget(shares.descriptionBytes),
    // The read cache may be set to nothing, and fetches must still read side by side.
    backlogs: new MemoryBudget(memoryBytesMax / 8),
    newRecords: new MemoryBudget(memoryBytesMax / 32),
    elementsMax: Math.max(ELEMENTS_LEAST, Math.floor(memoryBytesMax / BYTES_AN_ELEMENT)),
  }
}
