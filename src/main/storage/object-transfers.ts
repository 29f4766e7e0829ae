/**
 * Moves the data of callers' objects to and from the bucket. Each transfer waits for room
 * (transfer-queue.ts) and then for a place, so that calls of one priority cannot stop those of a
 * higher one. In between, upkeep waits until clients leave it room in the bucket (upkeep-pace.ts).
 */
import type { Priority } from '../../api.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import { AWAITED_PAUSES } from '../../shared/bucket/retry.ts'
import { markFinal } from '../../shared/bucket/stores/memory-object-store.ts'
import type { StoreLocation } from '../../shared/bucket/stores/store-location.ts'
import { joinBytes } from '../../shared/memory/bulk-bytes.ts'
import { isWorthLending, Loans } from '../../shared/memory/loans.ts'
import { SpareBuffers } from '../../shared/memory/spare-buffers.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import { type IoRunner, tasksAtOnce } from '../threads/io-pool.ts'
import { placesOf } from '../threads/io-work.ts'
import { keepingAwake } from '../threads/worker-thread.ts'
import { BucketStrain } from './bucket-strain.ts'
import { PrioritySlots } from './priority-slots.ts'
import { SMALL_BYTES_MAX, SmallTransfers } from './small-transfers.ts'
import { type Ticket, TransferQueue } from './transfer-queue.ts'
import { UpkeepPace } from './upkeep-pace.ts'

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
  readonly #queue = new TransferQueue()
  /** Only for a bucket behind a link, whose directions fill separately. */
  readonly #paces: Record<'put' | 'get', UpkeepPace> | undefined

  /** @param ioThreads the most that there are */
  constructor(io: IoRunner, location: StoreLocation, ioThreads: number) {
    this.#io = io
    this.#isInMemory = location.type === 'memory'
    this.#isOnThreads = !this.#isInMemory && location.type !== 'object'
    this.#inParts = location.type !== 'directory'
    this.#slots = new PrioritySlots(Math.ceil(tasksAtOnce(location, ioThreads) / 2))
    if (location.type === 'directory') this.#small = new SmallTransfers(io, this.#slots)
    else if (!this.#isInMemory) {
      const strain = new BucketStrain(io.signs)
      this.#paces = { put: new UpkeepPace('put', strain), get: new UpkeepPace('get', strain) }
    }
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
    limits?: CallLimits,
  ): Promise<void> {
    const ticket = this.#queue.enter(priority, sizeBytes, limits)
    try {
      if (ticket.admitted !== undefined) await ticket.admitted
      const pauses = priority === 'write' ? AWAITED_PAUSES : undefined
      const put = { type: 'putCallerObject', priority, key, ...pauses } as const
      if (mayLend && this.#lends(sizeBytes) && pieces.some(isWorthLending)) {
        const task = { ...put, ...this.#loans.ofPut(pieces) }
        await this.#transfer('put', ticket, sizeBytes, () => this.#io.run(task))
        return
      }
      // A put that has not waited copies before it returns: the caller may change the pieces then.
      const small = this.#smallFor(sizeBytes)
      const isSpared = this.#small !== undefined && small === undefined
      // Memory from Node's pool of small buffers cannot be transferred.
      const body = isSpared ? this.#spares.take(sizeBytes) : Buffer.allocUnsafeSlow(sizeBytes)
      joinBytes(pieces, body)
      if (this.#isInMemory) markFinal(body)
      if (small && (await small.attempt(priority, { key, body }, ticket)) === 'created') return
      const task = { ...put, body }
      const back = await this.#transfer('put', ticket, sizeBytes, () => this.#io.run(task))
      if (isSpared && back !== null) this.#spares.give(back.buffer as ArrayBuffer)
    } finally {
      ticket.release()
    }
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
    limits?: CallLimits,
  ): Promise<Uint8Array> {
    const ticket = this.#queue.enter(priority, length, limits)
    try {
      if (ticket.admitted !== undefined) await ticket.admitted
      const small = this.#smallFor(length)
      if (small !== undefined) {
        const outcome = await small.attempt(priority, { key, offset, length }, ticket)
        if (typeof outcome !== 'string') return outcome
      }
      const inParts = this.#inParts
      const task = { type: 'getCallerObject', priority, key, offset, length, inParts } as const
      const places = placesOf(task)
      if (into === undefined || !this.#lends(length) || !isWorthLending(into)) {
        return await this.#transfer('get', ticket, length, () => this.#io.run(task), places)
      }
      const fill = () => this.#io.run({ ...task, ...this.#loans.ofGet(into) })
      await this.#transfer('get', ticket, length, fill, places)
      return into
    } finally {
      ticket.release()
    }
  }

  /** In bytes; null when the object is not there. @throws OVERLOADED */
  async sizeOf(
    key: string,
    priority: Priority = 'read',
    limits?: CallLimits,
  ): Promise<number | null> {
    const ticket = this.#queue.enter(priority, 0, limits)
    try {
      if (ticket.admitted !== undefined) await ticket.admitted
      const task = { type: 'sizes' as const, priority, keys: [key] }
      const [sizeBytes] = await this.#run(ticket, () => this.#io.run(task))
      return sizeBytes
    } finally {
      ticket.release()
    }
  }

  /** Rejects the calls that wait for room, because the store is closing or has failed. */
  rejectWaiters(error: MetastoreError): void {
    this.#queue.rejectWaiters(error)
    this.#paces?.put.end()
    this.#paces?.get.end()
  }

  /** Frees the spare buffers. */
  close(): void {
    this.#spares.clear()
  }

  get isBusy(): boolean {
    return this.#queue.isBusy
  }

  /** Small transfers are given up while their thread may hang, so they get no lent memory. */
  #lends(sizeBytes: number): boolean {
    return this.#isOnThreads && this.#smallFor(sizeBytes) === undefined
  }

  /** Undefined unless the transfer is a small one of a directory. */
  #smallFor(sizeBytes: number): SmallTransfers | undefined {
    return sizeBytes <= SMALL_BYTES_MAX ? this.#small : undefined
  }

  /** Backlogs take any link whole, so upkeep does not give way to them, and only shares places. */
  #transfer<T>(
    kind: 'put' | 'get',
    ticket: Ticket,
    sizeBytes: number,
    task: () => Promise<T>,
    places = 1,
  ): Promise<T> {
    const pace = this.#paces?.[kind]
    if (pace === undefined || ticket.priority === 'backlog') return this.#run(ticket, task, places)
    if (ticket.priority !== 'upkeep') {
      return this.#run(ticket, () => pace.ofClient(sizeBytes, task), places)
    }
    return keepingAwake(pace.ofUpkeep(sizeBytes, () => this.#run(ticket, task, places), ticket))
  }

  #run<T>(ticket: Ticket, task: () => Promise<T>, places = 1): Promise<T> {
    return keepingAwake(this.#slots.run(ticket.priority, task, places, ticket))
  }
}
