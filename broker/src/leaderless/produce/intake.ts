/**
 * The entrance of Produce: gives a batch its memory, copies it, and passes it on when it is valid.
 *
 * Invariants
 *  1. Only a batch that append() accepts joins an object, so none fails another client's batch.
 *  2. A batch counts against the memory until it has its result. None waits for memory.
 *  3. At the deadline of close(), every batch has its result.
 *  4. An overload refuses a batch before it is copied (shedder.ts). It refuses none of a program
 *     that relies on ready() instead, because such a program may never send a batch again.
 *  5. Batches that came before an overload was known expire at the gate (upload-gate.ts), if their
 *     caller has named a timeout. The others are not held back, and keep one object an interval.
 */
import { isUint8Array } from 'node:util/types'
import type { PartitionRoute } from 'waymark'
import { clock, copyBytes } from 'waymark/internal'
import type { TopicLimits } from '../../log/record-checks.ts'
import { type Offer, SHED, Shedder } from '../../log/upload/shedder.ts'
import { release } from '../../memory/buffer-pool.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { checkBatch, checkFraming, RecordBatch } from '../../protocol/record-batch.ts'
import { keyOf } from '../../upkeep/parts.ts'
import { Condition } from '../collections.ts'
import { BATCH_BYTES_MAX, failureOf, type LogParts, type WritableStore } from '../parts.ts'
import type { ProduceOptions, ProduceResult } from '../types.ts'
import { BatchChecks, DECOMPRESSED_BYTES_MAX, type Unchecked } from './batch-checks.ts'
import { Committer } from './committer.ts'
import { Sequences } from './sequences.ts'
import { type Gated, UploadGate } from './upload-gate.ts'
import { type Entry, Uploader } from './uploader.ts'

/** The memory of a waiting batch besides its bytes. */
const ENTRY_BYTES = 1024
/** Node's own pool serves smaller buffers faster. */
const POOLED_BYTES_MAX = 4096

interface Received extends Entry, Pick<Unchecked, 'limits'>, Pick<Gated, 'expiresAt'> {
  readonly client: string | undefined
  state: 'unchecked' | 'checked' | 'shed'
  /** The batch's time after its check. */
  timestamp: number
}

/** Gives the time of the stored batch with an offset, or -1. It never rejects. */
type TimeAt = (route: PartitionRoute, offset: number) => Promise<number>

export function failedProduce(error: unknown): ProduceResult {
  return { ...failureOf(error), baseOffset: -1, startOffset: -1 }
}

export class Intake {
  readonly #parts: LogParts<WritableStore>
  readonly #limits: TopicLimits
  readonly #sequences: Sequences
  readonly #gate: UploadGate<Received>
  readonly #uploader: Uploader
  readonly #shedder: Shedder
  readonly #checks: BatchChecks<Received>
  readonly #timeAt: TimeAt
  /** The batches without a result. */
  readonly #open = new Set<Received>()
  readonly #shardBytes: number[]
  #usedBytes = 0
  readonly #freed = new Condition()
  /** The program has called ready() without a timeout. */
  #isPaced = false

  constructor(parts: LogParts<WritableStore>, timeAt: TimeAt) {
    this.#timeAt = timeAt
    this.#parts = parts
    this.#limits = {
      maxMessageBytes: parts.options.batchBytesMax,
      maxDecompressedBytes: DECOMPRESSED_BYTES_MAX,
      isCompacted: false,
      isLogAppendTime: false,
      pastMsMax: Number.POSITIVE_INFINITY,
      futureMsMax: parts.options.timestampAheadMsMax,
    }
    this.#sequences = new Sequences(parts)
    this.#gate = new UploadGate({
      hasRoom: () => this.#uploader.hasRoom,
      pass: entry => this.#uploader.add(entry),
      onFull: () => void this.#uploader.endInterval(),
      onExpired: entries => this.#expire(entries),
    })
    this.#uploader = new Uploader(parts, new Committer(parts, this.#sequences), this.#gate)
    this.#shedder = new Shedder(this.#uploader.backlog)
    this.#shardBytes = new Array(parts.store.shardCount).fill(0)
    this.#checks = new BatchChecks(parts, {
      admit: (entry, batch) => this.#admit(entry, batch),
      refuse: (entry, error) => this.#refuse(entry, error),
    })
    const shardBytes = this.#shardBytes
    parts.observer.counts.memory.set('produce', {
      // The fullest shard must leave as much free as it has, so its batches are refused from here.
      get bytesMax(): number {
        return Math.max(0, parts.options.bufferBytesMax - Math.max(...shardBytes))
      },
      usedBytes: () => this.#usedBytes,
    })
    parts.deadline.addEventListener('abort', () => {
      for (const entry of this.#open) entry.fail(parts.deadline.reason)
    })
  }

  /** @throws KafkaError for a batch that it refuses at once */
  produce(
    route: PartitionRoute,
    records: Uint8Array | null,
    options?: ProduceOptions,
  ): Promise<ProduceResult> {
    const limits = options === undefined ? this.#limits : this.#limitsWith(options)
    if (!isUint8Array(records)) throw new KafkaError(ERROR.INVALID_RECORD, 'there is no batch')
    const sent = Buffer.from(records.buffer, records.byteOffset, records.length)
    checkFraming(sent)
    if (sent.length > limits.maxMessageBytes) checkBatch(sent, limits.maxMessageBytes)
    const timeoutMs = options?.timeoutMs ?? (this.#isPaced ? Number.POSITIVE_INFINITY : undefined)
    const client = options?.client
    // A caller that names a timeout has clients that send the batch again.
    const maySendAgain = Number.isFinite(timeoutMs)
    const isShedding = timeoutMs !== Number.POSITIVE_INFINITY && this.#shedder.isShedding(timeoutMs)
    const onResult = isShedding ? this.#shedder.admit(offerOf(route, sent, client)) : undefined
    if (isShedding && onResult === undefined) return this.#shed(route, sent)
    if (!this.#hasRoom(route.shard, sent.length + ENTRY_BYTES)) {
      this.#onRefused('memory', route, sent)
      onResult?.()
      if (maySendAgain) this.#shedder.refuse(offerOf(route, sent, client))
      const message = `the batches of shard ${route.shard} have filled their part of bufferBytesMax`
      throw new KafkaError(ERROR.NOT_ENOUGH_REPLICAS, message)
    }
    const batch = new RecordBatch(this.#copyOf(sent))
    this.#count(route.shard, sent.length + ENTRY_BYTES)
    const result = this.#enter(route, batch, limits, client, maySendAgain)
    return onResult === undefined ? result : result.finally(onResult)
  }

  #onRefused(cause: 'bucket' | 'memory', route: PartitionRoute, sent: Buffer): void {
    this.#sequences.forget(route, new RecordBatch(sent).producerId)
    this.#parts.observer.counts.refusedBatches[cause]++
  }

  #shed(route: PartitionRoute, sent: Buffer): Promise<ProduceResult> {
    const begunAt = clock.monotonicMs()
    this.#onRefused('bucket', route, sent)
    return this.#shedder.pause().then(() => {
      this.#parts.observer.counts.addRequest('Produce', SHED.code, begunAt)
      return failedProduce(SHED)
    })
  }

  /** Refuses the gate's entries, and the later ones that are still being checked. */
  #expire(entries: readonly Received[]): void {
    const unchecked = [...this.#open].filter(
      ({ state, expiresAt }) => state === 'unchecked' && Number.isFinite(expiresAt),
    )
    const pause = this.#shedder.pause()
    for (const entry of [...entries, ...unchecked]) {
      const { route, batch, client } = entry
      this.#shedder.refuse(offerOf(route, batch.bytes, client))
      this.#onRefused('bucket', route, batch.bytes)
      if (entry.state === 'checked') release(batch.bytes)
      entry.state = 'shed'
      void pause.then(() => entry.fail(SHED))
    }
  }

  /** See LeaderlessLog.ready(). */
  async ready(route: PartitionRoute, timeoutMs: number | undefined): Promise<void> {
    if (timeoutMs === undefined) {
      this.#isPaced = true
      if (this.#uploader.backlog.isOverloaded) await this.#whenExcessIsUploaded()
      return await this.#whenRoom(route, () => false)
    }
    if (this.#checks.backlogOf(route) === undefined && this.#hasHalfLeft(route)) return
    await new Promise<void>(resolve => {
      let isOver = false
      const end = (): void => {
        isOver = true
        clock.clear(timer)
        resolve()
      }
      const timer = clock.setTimeout(end, timeoutMs)
      void this.#whenRoom(route, () => isOver).then(end)
    })
  }

  /** Batches that come later do not prolong the wait, so other producers cannot starve it. */
  async #whenExcessIsUploaded(): Promise<void> {
    const { backlog, uploads } = this.#uploader
    const dueBytes = backlog.endedBytes + backlog.excessBytes
    while (backlog.endedBytes < dueBytes && backlog.excessBytes > 0) {
      await Promise.race([uploads.ended.wait(), this.#freed.wait()])
    }
  }

  async #whenRoom(route: PartitionRoute, isOver: () => boolean): Promise<void> {
    await this.#checks.backlogOf(route)
    while (!this.#hasHalfLeft(route) && !isOver()) await this.#freed.wait()
  }

  #hasHalfLeft({ shard }: PartitionRoute): boolean {
    return this.#hasRoom(shard, this.#shardBytes[shard])
  }

  /** Changes while uploads advance. */
  get progress(): number {
    return this.#uploader.uploads.progress
  }

  /** Resolves when all batches have their results. */
  async close(): Promise<void> {
    this.#shedder.close()
    this.#gate.open()
    await this.#checks.drained()
    this.#uploader.sealAll()
    while (this.#open.size > 0) await this.#freed.wait()
  }

  #limitsWith({ batchBytesMax, logAppendTime = false }: ProduceOptions): TopicLimits {
    const maxMessageBytes = Math.min(batchBytesMax ?? this.#limits.maxMessageBytes, BATCH_BYTES_MAX)
    return { ...this.#limits, maxMessageBytes, isLogAppendTime: logAppendTime }
  }

  #hasRoom(shard: number, sizeBytes: number): boolean {
    const freeBytes =
      this.#parts.options.bufferBytesMax - this.#usedBytes - this.#uploader.slackBytes
    return this.#shardBytes[shard] + sizeBytes <= freeBytes || this.#usedBytes === 0
  }

  #count(shard: number, sizeBytes: number): void {
    this.#shardBytes[shard] += sizeBytes
    this.#usedBytes += sizeBytes
    if (sizeBytes < 0) this.#freed.notify()
  }

  #copyOf(sent: Buffer): Buffer {
    const { length } = sent
    const { buffers } = this.#parts.cache
    const copy = length < POOLED_BYTES_MAX ? Buffer.allocUnsafe(length) : buffers.lease(length)
    copyBytes(sent, copy)
    return copy
  }

  #enter(
    route: PartitionRoute,
    batch: RecordBatch,
    limits: TopicLimits,
    client: string | undefined,
    maySendAgain: boolean,
  ): Promise<ProduceResult> {
    const { counts } = this.#parts.observer
    const begunAt = clock.monotonicMs()
    const { recordCount } = batch
    // Only the gate's first batch is watched, so all get the time of the shortest timeout.
    const queueMs = this.#shedder.queueMs(this.#uploader.backlog.timeoutMs)
    let resolve: (result: ProduceResult | Promise<ProduceResult>) => void
    const entry: Received = {
      route,
      batch,
      limits,
      client,
      state: 'unchecked',
      expiresAt: maySendAgain ? begunAt + queueMs : Number.POSITIVE_INFINITY,
      sizeBytes: batch.bytes.length,
      producerId: batch.producerId,
      arrival: this.#sequences.mark,
      timestamp: -1,
      isAppended: false,
      settle: result => {
        if (!this.#open.delete(entry)) return
        const { sizeBytes, isAppended } = entry
        this.#count(route.shard, -sizeBytes - ENTRY_BYTES)
        counts.addRequest('Produce', result.errorCode, begunAt)
        if (isAppended) counts.addProduced(route.topicId, route.partition, sizeBytes, recordCount)
        const hasTime = limits.isLogAppendTime && result.errorCode === 0
        resolve(hasTime ? this.#withTime(entry, result) : result)
      },
      fail: error => entry.settle(failedProduce(error)),
    }
    return new Promise(onResult => {
      resolve = onResult
      this.#open.add(entry)
      this.#checks.add(entry)
    })
  }

  /** As in Kafka, a retry gets the time of the stored copy. */
  async #withTime(entry: Received, result: ProduceResult): Promise<ProduceResult> {
    const { isAppended, timestamp, route } = entry
    const logAppendTimeMs = isAppended ? timestamp : await this.#timeAt(route, result.baseOffset)
    return { ...result, logAppendTimeMs }
  }

  #admit(entry: Received, batch: RecordBatch): void {
    this.#parts.deadline.throwIfAborted()
    if (entry.state === 'shed') throw SHED
    checkProducer(batch)
    // A broker of 0.10.0 serves the stored leader epoch, which must never fall.
    batch.assign(0, 0)
    if (entry.limits.isLogAppendTime) entry.timestamp = batch.maxTimestamp
    if (batch.bytes !== entry.batch.bytes) {
      this.#count(entry.route.shard, batch.bytes.length - entry.sizeBytes)
      release(entry.batch.bytes)
      entry.batch = batch
      entry.sizeBytes = batch.bytes.length
    }
    entry.state = 'checked'
    this.#gate.add(entry)
  }

  #refuse(entry: Received, error: unknown): void {
    this.#sequences.forget(entry.route, entry.producerId)
    release(entry.batch.bytes)
    // A shed batch gets its result after the pause.
    if (entry.state !== 'shed') entry.fail(error)
  }
}

function offerOf(route: PartitionRoute, sent: Buffer, client: string | undefined): Offer {
  const [batch, partition] = [new RecordBatch(sent), keyOf(route)]
  const { producerId } = batch
  const sender = producerId < 0 ? `client ${client ?? partition}` : `${producerId}`
  return { sender, partition, batch }
}

function checkProducer({ isTransactional, producerId, producerEpoch }: RecordBatch): void {
  if (isTransactional) throw new KafkaError(ERROR.INVALID_RECORD, 'the log has no transactions')
  if (producerId === -1) return
  if (producerId < 0 || !Number.isSafeInteger(producerId) || producerEpoch < 0) {
    const message = `no producer has the id ${producerId} and the epoch ${producerEpoch}`
    throw new KafkaError(ERROR.INVALID_RECORD, message)
  }
}
