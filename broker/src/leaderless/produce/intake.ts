/**
 * The way of a request into the log: its ticket (shedder.ts), its memory, the checks of its
 * batches, and the queue in front of the uploads (fair-queue.ts).
 *
 * Invariants
 *  1. Only a batch that append() accepts joins an object, so none fails another client's batch.
 *  2. A batch counts against the memory until it has its result. A request gets all its memory at
 *     once or none.
 *  3. At the deadline of close(), every batch has its result.
 *  4. A request that waits for memory holds none. It waits until half is free, which leaves room
 *     for the clients that are refused instead. The callers' connections bound such requests.
 *  5. Batches beyond the backlog's window wait in the queue, where they can still be refused. An
 *     overload shows only when uploads end late, and by then a thin link would have too many.
 */
import type { PartitionRoute } from 'waymark'
import { clock } from 'waymark/internal'
import type { TopicLimits } from '../../log/record-checks.ts'
import { FairQueue } from '../../log/upload/fair-queue.ts'
import { type OverloadError, overloadError } from '../../log/upload/refusals.ts'
import { Shedder } from '../../log/upload/shedder.ts'
import { UploadBacklog } from '../../log/upload/upload-backlog.ts'
import { UploadInterval } from '../../log/upload/upload-interval.ts'
import { release } from '../../memory/buffer-pool.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { failureOf, type LogParts, type WritableStore } from '../parts.ts'
import type { ProduceResult } from '../types.ts'
import { BatchChecks } from './batch-checks.ts'
import { BatchMemory, ENTRY_BYTES } from './batch-memory.ts'
import { Committer } from './committer.ts'
import { copyBatch, type LogRequest, type Received } from './log-request.ts'
import { checkProducer, Sequences } from './sequences.ts'
import type { Link } from './upload-parts.ts'
import { Uploader } from './uploader.ts'

/** Small requests of so many bytes together may pass a full window. */
const PASSING_BYTES_MAX = 64 * 1024

/** Gives the time of the stored batch with an offset, or -1. It never rejects. */
export type TimeAt = (route: PartitionRoute, offset: number) => Promise<number>

export function failedProduce(error: unknown): ProduceResult {
  return { ...failureOf(error), baseOffset: -1, startOffset: -1 }
}

export class Intake {
  readonly #parts: LogParts<WritableStore>
  readonly #sequences: Sequences
  readonly #link: Link
  readonly #uploader: Uploader
  readonly #shedder: Shedder
  readonly #memory: BatchMemory
  readonly #checks: BatchChecks<Received>
  readonly #timeAt: TimeAt
  /** The batches without a result. */
  readonly #open = new Set<Received>()
  /** The bytes in the queue that count in the backlog. */
  #queuedBytes = 0

  constructor(parts: LogParts<WritableStore>, timeAt: TimeAt) {
    this.#timeAt = timeAt
    this.#parts = parts
    this.#sequences = new Sequences(parts)
    const bucket = parts.store.host?.bucket
    const interval = new UploadInterval(parts.options.uploadIntervalMs, bucket)
    const waitingBytes = (): number => this.#queuedBytes + this.#link.gatheredBytes
    const backlog = new UploadBacklog(waitingBytes, interval, bucket)
    const queue = new FairQueue(PASSING_BYTES_MAX)
    this.#link = { backlog, interval, queue, gatheredBytes: 0, begin: size => backlog.begin(size) }
    const committer = new Committer(parts, this.#sequences, interval)
    this.#uploader = new Uploader(parts, this.#link, committer)
    this.#shedder = new Shedder(backlog)
    this.#memory = new BatchMemory(parts, () => this.#uploader.slackBytes)
    this.#checks = new BatchChecks(parts, {
      admit: (entry, batch) => this.#enqueue(entry, batch),
      refuse: (entry, error) => {
        this.#drop(entry)
        entry.fail(error)
      },
    })
    parts.deadline.addEventListener('abort', () => {
      for (const entry of this.#open) entry.fail(parts.deadline.reason)
    })
  }

  /** Adds a batch to a request that is not submitted yet. */
  receive(
    request: LogRequest,
    route: PartitionRoute,
    batch: RecordBatch,
    limits: TopicLimits,
  ): Received {
    const { counts } = this.#parts.observer
    const begunAt = clock.monotonicMs()
    const { recordCount } = batch
    let resolve: (result: ProduceResult | Promise<ProduceResult>) => void
    const entry: Received = {
      request,
      route,
      batch,
      limits,
      result: new Promise(onResult => {
        resolve = onResult
      }),
      sizeBytes: batch.bytes.length,
      producerId: batch.producerId,
      arrival: this.#sequences.mark,
      checksum: 0,
      isTrusted: request.origin.isTrusted,
      awaitsTail: this.#parts.options.awaitTail,
      isCopy: false,
      heldBytes: 0,
      timestamp: -1,
      isAppended: false,
      isSettled: false,
      settle: result => {
        if (!this.#open.delete(entry)) return
        const { sizeBytes, isAppended } = entry
        this.#hold(entry, 0)
        entry.isSettled = true
        this.#memory.freed.notify()
        if (--request.openCount === 0) request.ticket?.end()
        counts.addRequest('Produce', result.errorCode, begunAt)
        if (isAppended) counts.addProduced(route.topicId, route.partition, sizeBytes, recordCount)
        const hasTime = limits.isLogAppendTime && result.errorCode === 0
        resolve(hasTime ? this.#withTime(entry, result) : result)
      },
      fail: error => entry.settle(failedProduce(error)),
    }
    request.add(entry)
    this.#open.add(entry)
    return entry
  }

  /** Takes or refuses a request at once. */
  submit(request: LogRequest): void {
    if (!this.#admit(request)) return
    if (this.#fits(request)) this.#take(request)
    else this.#refuseForMemory(request)
  }

  /**
   * As submit(), for a client that must not get a retriable refusal.
   * @returns a promise if the request waits for memory, until which it reads the caller's buffers
   */
  submitWhenFree(request: LogRequest): Promise<void> | undefined {
    const hasMemory = (): boolean =>
      this.#fits(request) && request.entries.every(({ route }) => this.#memory.hasHalfLeft(route))
    if (!this.#admit(request)) return undefined
    if (!hasMemory()) return this.#waitForMemory(request, hasMemory)
    this.#take(request)
    return undefined
  }

  async #waitForMemory(request: LogRequest, hasMemory: () => boolean): Promise<void> {
    const { closing } = this.#parts
    const { freed } = this.#memory
    let isLate = false
    const onLate = (): void => {
      isLate = true
      freed.notify()
    }
    const { ticket } = request
    const timer = ticket && clock.setTimeout(onLate, ticket.expiresAt - ticket.madeAt)
    while (!hasMemory() && !isLate && !closing.aborted) await freed.wait()
    clock.clear(timer)
    if (closing.aborted) for (const entry of request.entries) entry.fail(closing.reason)
    else if (isLate) this.#refuseForMemory(request)
    else this.#take(request)
  }

  /** @returns false: the request is refused, or has no batch */
  #admit(request: LogRequest): boolean {
    if (request.entries.length === 0) return false
    if (request.timeoutMs === Number.POSITIVE_INFINITY) return true
    request.ticket = this.#shedder.admit(request)
    const { refusal } = request.ticket
    if (refusal !== undefined) for (const entry of request.entries) this.#shed(entry, refusal)
    return refusal === undefined
  }

  #fits({ entries, memoryBytes }: LogRequest): boolean {
    return entries.every(({ route }) => this.#memory.fits(route, memoryBytes))
  }

  #take({ entries }: LogRequest): void {
    for (const entry of entries) {
      copyBatch(entry, this.#parts.cache.buffers)
      this.#hold(entry, entry.sizeBytes + ENTRY_BYTES)
    }
    for (const entry of entries) this.#checks.add(entry)
  }

  #hold(entry: Received, heldBytes: number): void {
    if (entry.isSettled) return
    this.#memory.take(entry.route, heldBytes - entry.heldBytes)
    entry.heldBytes = heldBytes
  }

  #refuseForMemory({ origin, ticket, entries }: LogRequest): void {
    // A caller that names no timeout may never send the request again, so it keeps no place.
    const expired = origin.needsRoom ? ticket?.expire('memory') : undefined
    const error = expired ?? overloadError('memory', 'load')
    for (const entry of entries) this.#shed(entry, error)
  }

  #shed(entry: Received, error: OverloadError): void {
    this.#drop(entry)
    this.#parts.observer.counts.refusedBatches[error.bottleneck]++
    void this.#shedder.pause(error).then(() => entry.fail(error))
  }

  /** The batch will join no object. */
  #drop(entry: Received): void {
    this.#sequences.forget(entry.route, entry.producerId)
    if (entry.isCopy) release(entry.batch.bytes)
    this.#hold(entry, 0)
  }

  /** @param batch has passed its check @throws KafkaError */
  #enqueue(entry: Received, batch: RecordBatch): void {
    this.#parts.deadline.throwIfAborted()
    checkProducer(batch)
    // A broker of 0.10.0 serves the stored leader epoch, which must never fall.
    batch.assign(0, 0)
    entry.checksum = batch.checksum
    if (entry.limits.isLogAppendTime) entry.timestamp = batch.maxTimestamp
    if (batch.bytes !== entry.batch.bytes) {
      release(entry.batch.bytes)
      entry.batch = batch
      entry.sizeBytes = batch.bytes.length
      this.#hold(entry, entry.sizeBytes + ENTRY_BYTES)
    }
    const { origin, ticket } = entry.request
    const countedBytes = origin.retriesSafely ? entry.sizeBytes : 0
    this.#queuedBytes += countedBytes
    const going = this.#link.queue.add(origin.sender, {
      sizeBytes: entry.sizeBytes,
      request: origin.needsRoom ? ticket : undefined,
      hasRoom: () => !origin.needsRoom || this.#hasRoom,
      go: onAssigned => {
        onAssigned()
        this.#queuedBytes -= countedBytes
        this.#uploader.add(entry)
        this.#hurryIfAwaited()
        return entry.result
      },
    })
    going.catch((error: OverloadError) => {
      this.#queuedBytes -= countedBytes
      this.#shed(entry, error)
    })
    this.#hurryIfAwaited()
  }

  get #hasRoom(): boolean {
    return this.#link.gatheredBytes < this.#link.backlog.roomBytes
  }

  #hurryIfAwaited(): void {
    if (!this.#link.queue.isEmpty && !this.#hasRoom) this.#uploader.cutShort()
  }

  /** As in Kafka, a retry gets the time of the stored copy. */
  async #withTime(entry: Received, result: ProduceResult): Promise<ProduceResult> {
    const { isAppended, timestamp, route } = entry
    const logAppendTimeMs = isAppended ? timestamp : await this.#timeAt(route, result.baseOffset)
    return { ...result, logAppendTimeMs }
  }

  /** Whether ready() would not wait, apart from an overload. */
  #isReady(route: PartitionRoute): boolean {
    return this.#checks.backlogOf(route) === undefined && this.#memory.hasHalfLeft(route)
  }

  /** See LeaderlessLog.ready(). */
  async ready(routes: readonly PartitionRoute[], timeoutMs: number | undefined): Promise<void> {
    if (timeoutMs === undefined) {
      if (this.#link.backlog.isOverloaded) await this.#whenExcessIsUploaded()
      return await this.#whenRoom(routes, () => false)
    }
    if (routes.every(route => this.#isReady(route))) return
    await new Promise<void>(resolve => {
      let isOver = false
      const end = (): void => {
        isOver = true
        clock.clear(timer)
        resolve()
      }
      const timer = clock.setTimeout(end, timeoutMs)
      void this.#whenRoom(routes, () => isOver).then(end)
    })
  }

  /** Batches that come later do not prolong the wait, so other producers cannot starve it. */
  async #whenExcessIsUploaded(): Promise<void> {
    const [{ backlog }, { uploads }] = [this.#link, this.#uploader]
    const dueBytes = backlog.endedBytes + backlog.excessBytes
    while (backlog.endedBytes < dueBytes && backlog.excessBytes > 0) {
      await Promise.race([uploads.ended.wait(), this.#memory.freed.wait()])
    }
  }

  async #whenRoom(routes: readonly PartitionRoute[], isOver: () => boolean): Promise<void> {
    for (const route of routes) {
      await this.#checks.backlogOf(route)
      while (!this.#memory.hasHalfLeft(route) && !isOver()) await this.#memory.freed.wait()
    }
  }

  /** Changes while uploads advance. */
  get progress(): number {
    return this.#uploader.uploads.progress
  }

  /** Resolves when all batches have their results. */
  async close(): Promise<void> {
    const { freed } = this.#memory
    this.#shedder.close()
    this.#link.queue.close()
    freed.notify()
    await this.#checks.drained()
    this.#uploader.sealAll()
    while (this.#open.size > 0) await freed.wait()
  }
}
