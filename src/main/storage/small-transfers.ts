/**
 * Puts and gets small objects of a directory. All that wait go to an I/O thread as one task, which
 * makes blocking calls: two wake-ups of threads in all, instead of twenty for each object.
 */
import type { Priority } from '../../api.ts'
import type { SmallOutcome, SmallTransfer } from '../../shared/bucket/io-tasks.ts'
import { clock, microtask } from '../../shared/clock.ts'
import type { IoRunner } from '../threads/io-pool.ts'
import type { PrioritySlots } from './priority-slots.ts'

/** A larger transfer takes longer than the wake-ups that it would save. */
export const SMALL_BYTES_MAX: number = 256 * 1024
const TRANSFERS_A_TASK = 64
/** A thread that hangs in the file system cannot time out by itself. */
const HANG_MS = 30_000

interface Waiting {
  readonly transfer: SmallTransfer
  readonly resolve: (outcome: SmallOutcome) => void
}

export class SmallTransfers {
  readonly #io: IoRunner
  readonly #slots: PrioritySlots
  /** The transfers of each priority's next task, until that has a slot or is full. */
  readonly #gathering = new Map<Priority, Waiting[]>()

  constructor(io: IoRunner, slots: PrioritySlots) {
    this.#io = io
    this.#slots = slots
  }

  /** Tries once, and never rejects. After 'failed', the caller's own task retries and tells why. */
  attempt(priority: Priority, transfer: SmallTransfer): Promise<SmallOutcome> {
    return new Promise(resolve => this.#groupOf(priority).push({ transfer, resolve }))
  }

  #groupOf(priority: Priority): Waiting[] {
    const gathering = this.#gathering.get(priority)
    if (gathering !== undefined && gathering.length < TRANSFERS_A_TASK) return gathering
    const group: Waiting[] = []
    this.#gathering.set(priority, group)
    // Calls that are made at the same moment join the task, even if a slot is free.
    microtask(() => void this.#slots.run(priority, () => this.#run(priority, group)))
    return group
  }

  #run(priority: Priority, group: readonly Waiting[]): Promise<void> {
    if (this.#gathering.get(priority) === group) this.#gathering.delete(priority)
    return new Promise(ended => {
      const end = (outcomes: readonly SmallOutcome[]): void => {
        clock.clear(timer)
        for (const [i, { resolve }] of group.entries()) resolve(outcomes[i] ?? 'failed')
        ended()
      }
      const fail = (): void => end([])
      // This timer also keeps the process running.
      const timer = clock.setTimeout(fail, HANG_MS)
      const transfers = sharingBodies(group.map(({ transfer }) => transfer))
      this.#io.run({ type: 'smallTransfers', priority, transfers }).then(end, fail)
    })
  }
}

/** Neighbouring puts of equal bytes get one body, by which the directory gives them one file. */
function sharingBodies(transfers: readonly SmallTransfer[]): SmallTransfer[] {
  let body: Uint8Array | undefined
  return transfers.map(transfer => {
    if (!('body' in transfer)) return transfer
    if (body === undefined || Buffer.compare(body, transfer.body) !== 0) body = transfer.body
    return { key: transfer.key, body }
  })
}
