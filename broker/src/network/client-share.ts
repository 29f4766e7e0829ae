/** How much a connection holds and how fast it is. That decides whether it passes a queue. */
import type { MemoryBudget } from './memory-budget.ts'
import { Pace } from './pace.ts'

/** A socket takes several answers before it shows that its client is slow. */
const READER_CREDIT = 8
/** The memory that even the smallest request takes while it is worked on. */
const REQUEST_BYTES_LEAST = 4096

export class ClientShare {
  readonly sending: Pace = new Pace()
  readonly reading: Pace = new Pace()
  /** The bytes of its whole requests that are not answered. */
  requestBytes = 0

  /** A client gets half of the spare room that is left, so a smaller one always finds some. */
  mayPassRequests(budget: MemoryBudget, sizeBytes: number): boolean {
    const heldBytes = this.requestBytes + Math.max(sizeBytes, REQUEST_BYTES_LEAST)
    return !this.sending.isSlow && heldBytes <= budget.spareBytes / 2
  }

  /** Half of the spare room is kept for clients that are known to read fast. */
  mayPassAnswers({ spareBytes, spareBytesMax }: MemoryBudget): boolean {
    const { isSlow, credit } = this.reading
    return !isSlow && spareBytes > (credit >= READER_CREDIT ? 0 : spareBytesMax / 2)
  }
}
