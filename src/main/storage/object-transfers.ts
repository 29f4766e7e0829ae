/**
 * Moves the data of callers' objects to and from the bucket. Limits the memory and the number of
 * I/O tasks that this takes, so that calls of one priority cannot stop those of a higher one.
 */
import type { Priority } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import type { SmallOutcome, SmallTransfer } from '../../shared/bucket/io-tasks.ts'
import { markFinal } from '../../shared/bucket/stores/memory-object-store.ts'
import type { StoreLocation } from '../../shared/bucket/stores/store-location.ts'
import { joinBytes } from '../../shared/memory/bulk-bytes.ts'
import { isWorthLending, Loans } from '../../shared/memory/loans.ts'
import { SpareBuffers } from '../../shared/memory/spare-buffers.ts'
import { byPriority } from '../../shared/priority.ts'
import { type IoRunner, tasksAtOnce } from '../threads/io-pool.ts'
import { placesOf } from '../threads/io-work.ts'
import { keepingAwake } from '../threads/worker-thread.ts'
import { PrioritySlots } from './priority-slots.ts'
import { SMALL_BYTES_MAX, SmallTransfers } from './small-transfers.ts'

/** Of the data of one call, and of all calls under way together. */
export const TRANSFER_BYTES_MAX: number = 256 * 1024 * 1024
/** Each priority but upkeep may have so many bytes under way, whatever the other calls have. */
const RESERVED_BYTES = TRANSFER_BYTES_MAX / 4
/** What a call counts besides its data, so that there cannot be any number of small ones. */
const CALL_BYTES = 4096
const RETRY_AFTER_MS = 100

export class ObjectTransfers {
  readonly #io: IoRunner
  /** A directory reads a large range as fast at once, and has few threads for it. */
  readonly #inParts: boolean
  /** Half of the I/O pool's places: the metastore's own must not queue behind these. */
  readonly #slots: PrioritySlots
  /** Only for a directory. */
  readonly #small: SmallTransfers | undefined
  /** For the large puts to a directory. */
  readonly #spares = new SpareBuffers(4)
  /** A store on this thread gets no lent memory: it may keep a body, or ignore its signal. */
  readonly #isOnThreads: boolean
  readonly #isInMemory: boolean
  readonly #loans = new Loans()
  readonly #bytesUnderWay = byPriority(() => 0)

  /** @param ioThreads the most that there are */
  constructor(io: IoRunner, location: StoreLocation, ioThreads: number) {
    this.#io = io
    this.#isInMemory = location.type === 'memory'
    this.#isOnThreads = !this.#isInMemory && location.type !== 'object'
    this.#inParts = location.type !== 'directory'
    this.#slots = new PrioritySlots(Math.ceil(tasksAtOnce(location, ioThreads) / 2))
    if (location.type === 'directory') this.#small = new SmallTransfers(io, this.#slots)
  }

  /**
   * @param mayLend the pieces do not change until the promise settles
   * @throws OVERLOADED; CONFLICT when the object is there with other bytes
   */
  async put(
    key: string,
    pieces: readonly Uint8Array[],
    sizeBytes: number,
    mayLend = false,
    priority: Priority = 'write',
  ): Promise<void> {
    this.#expectRoom(priority, sizeBytes)
    if (mayLend && this.#lends(sizeBytes) && pieces.some(isWorthLending)) {
      const task = { type: 'putCallerObject', priority, key, ...this.#loans.ofPut(pieces) } as const
      await this.#run(priority, sizeBytes, () => this.#io.run(task))
      return
    }
    // Copied before anything is awaited: the caller may change the pieces as soon as it goes on.
    const isSpared = this.#small !== undefined && !this.#isSmall(sizeBytes)
    // Memory from Node's pool of small buffers cannot be transferred.
    const body = isSpared ? this.#spares.take(sizeBytes) : Buffer.allocUnsafeSlow(sizeBytes)
    joinBytes(pieces, body)
    if (this.#isInMemory) markFinal(body)
    if (
      this.#isSmall(sizeBytes) &&
      (await this.#attempt(priority, { key, body }, sizeBytes)) === 'created'
    ) {
      return
    }
    const task = { type: 'putCallerObject', priority, key, body } as const
    const back = await this.#run(priority, sizeBytes, () => this.#io.run(task))
    if (isSpared && back !== null) this.#spares.give(back.buffer as ArrayBuffer)
  }

  /**
   * @param into memory of `length` bytes. If it can be lent, it is the result; else it is not used
   * @throws OVERLOADED; OUT_OF_RANGE when the object is not there, or ends before the range
   */
  async get(
    key: string,
    offset: number,
    length: number,
    into?: Uint8Array,
    priority: Priority = 'read',
  ): Promise<Uint8Array> {
    this.#expectRoom(priority, length)
    if (this.#isSmall(length)) {
      const outcome = await this.#attempt(priority, { key, offset, length }, length)
      if (typeof outcome !== 'string') return outcome
    }
    const task = {
      type: 'getCallerObject',
      priority,
      key,
      offset,
      length,
      inParts: this.#inParts,
    } as const
    const places = placesOf(task)
    if (into === undefined || !this.#lends(length) || !isWorthLending(into)) {
      return await this.#run(priority, length, () => this.#io.run(task), places)
    }
    const fill = (): Promise<unknown> => this.#io.run({ ...task, ...this.#loans.ofGet(into) })
    await this.#run(priority, length, fill, places)
    return into
  }

  /** In bytes; null when the object is not there. @throws OVERLOADED */
  async sizeOf(key: string, priority: Priority = 'read'): Promise<number | null> {
    this.#expectRoom(priority, 0)
    const [sizeBytes] = await this.#run(priority, 0, () =>
      this.#io.run({ type: 'sizes', priority, keys: [key] }),
    )
    return sizeBytes
  }

  /** Frees the spare buffers. */
  close(): void {
    this.#spares.clear()
  }

  get isBusy(): boolean {
    return this.#allBytes > 0
  }

  get #allBytes(): number {
    const { write, read, backlog, upkeep } = this.#bytesUnderWay
    return write + read + backlog + upkeep
  }

  #expectRoom(priority: Priority, sizeBytes: number): void {
    const more = sizeBytes + CALL_BYTES
    // A call of the greatest size fits when there is no other.
    if (!this.isBusy || this.#allBytes + more <= TRANSFER_BYTES_MAX) return
    if (priority !== 'upkeep' && this.#bytesUnderWay[priority] + more <= RESERVED_BYTES) return
    const message = `${this.#allBytes} bytes of objects are on their way`
    throw new MetastoreError('OVERLOADED', message, { details: { retryAfterMs: RETRY_AFTER_MS } })
  }

  /** Small transfers are given up while their thread may hang, so they get no lent memory. */
  #lends(sizeBytes: number): boolean {
    return this.#isOnThreads && !this.#isSmall(sizeBytes)
  }

  #isSmall(sizeBytes: number): boolean {
    return this.#small !== undefined && sizeBytes <= SMALL_BYTES_MAX
  }

  #attempt(priority: Priority, transfer: SmallTransfer, sizeBytes: number): Promise<SmallOutcome> {
    return this.#counting(
      priority,
      sizeBytes,
      (this.#small as SmallTransfers).attempt(priority, transfer),
    )
  }

  #run<T>(priority: Priority, sizeBytes: number, task: () => Promise<T>, places = 1): Promise<T> {
    const running = this.#slots.run(priority, task, places)
    return this.#counting(priority, sizeBytes, keepingAwake(running))
  }

  /** @param sizeBytes memory that the work needs */
  async #counting<T>(priority: Priority, sizeBytes: number, work: Promise<T>): Promise<T> {
    this.#bytesUnderWay[priority] += sizeBytes + CALL_BYTES
    try {
      return await work
    } finally {
      this.#bytesUnderWay[priority] -= sizeBytes + CALL_BYTES
    }
  }
}
