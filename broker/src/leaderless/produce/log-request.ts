/** A Produce request on its way through the log, and its batches. */
import { isUint8Array } from 'node:util/types'
import { copyBytes } from 'waymark/internal'
import type { TopicLimits } from '../../log/record-checks.ts'
import type { OfferedBatch } from '../../log/upload/fair-shares.ts'
import { OVERDUE } from '../../log/upload/refusals.ts'
import type { Offer, Ticket } from '../../log/upload/shedder.ts'
import { keyOf } from '../../maintenance/parts.ts'
import type { BufferPool } from '../../memory/buffer-pool.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { checkBatch, checkFraming, RecordBatch } from '../../protocol/record-batch.ts'
import type { ProduceResult } from '../types.ts'
import { ENTRY_BYTES } from './batch-memory.ts'
import type { Entry } from './uploader.ts'

/** Node's own pool serves smaller buffers faster. */
const POOLED_BYTES_MAX = 4096

export interface Received extends Entry {
  readonly request: LogRequest
  readonly limits: TopicLimits
  readonly result: Promise<ProduceResult>
  /** false: `batch` is still a view on the caller's buffer. */
  isCopy: boolean
  /** The batch's part of the log's memory. */
  heldBytes: number
  isSettled: boolean
  /** The batch's time after its check. */
  timestamp: number
}

/** The caller's facts about a request and its client. */
export interface Origin extends Pick<Offer, 'retriesSafely' | 'connection'> {
  /** It is infinite if the request must not be refused. */
  readonly timeoutMs: number
  /** The client is known never to give other records the same sequences. */
  readonly isTrusted: boolean
  /** The requests of a sender keep their order in the queue. */
  readonly sender: object
  /** Whether its batches wait while the link to the bucket is full. */
  readonly needsRoom: boolean
}

export class LogRequest implements Offer {
  readonly origin: Origin
  readonly timeoutMs: number
  readonly retriesSafely: boolean
  readonly connection: Offer['connection']
  readonly principal = ''
  readonly entries: Received[] = []
  sizeBytes = 0
  /** The number of its batches without a result. */
  openCount = 0
  ticket: Ticket | undefined

  constructor(origin: Origin) {
    this.origin = origin
    this.timeoutMs = origin.timeoutMs
    this.retriesSafely = origin.retriesSafely
    this.connection = origin.connection
  }

  get memoryBytes(): number {
    return this.sizeBytes + this.entries.length * ENTRY_BYTES
  }

  onOverdue(): void {
    for (const entry of this.entries) entry.fail(OVERDUE)
  }

  add(entry: Received): void {
    this.entries.push(entry)
    this.sizeBytes += entry.sizeBytes
    this.openCount++
  }

  batches(): OfferedBatch[] {
    const open = this.entries.filter(({ isSettled }) => !isSettled)
    return open.map(({ route, batch }) => ({ partition: keyOf(route), batch, needsRoom: true }))
  }
}

/** A view on the batch of a request's field. @throws KafkaError for what shows without a copy */
export function batchIn(records: Uint8Array | null, { maxMessageBytes }: TopicLimits): RecordBatch {
  if (!isUint8Array(records)) throw new KafkaError(ERROR.INVALID_RECORD, 'there is no batch')
  const sent = Buffer.from(records.buffer, records.byteOffset, records.length)
  checkFraming(sent)
  if (sent.length > maxMessageBytes) checkBatch(sent, maxMessageBytes)
  return new RecordBatch(sent)
}

/** From now on, the caller may change its buffer. */
export function copyBatch(entry: Received, buffers: BufferPool): void {
  if (entry.isCopy) return
  const { length } = entry.batch.bytes
  const copy = length < POOLED_BYTES_MAX ? Buffer.allocUnsafe(length) : buffers.lease(length)
  copyBytes(entry.batch.bytes, copy)
  entry.batch = new RecordBatch(copy)
  entry.isCopy = true
}
