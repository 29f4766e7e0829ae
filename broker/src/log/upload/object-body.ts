/** The bytes of an object, from the batches that were gathered for it. */
import type { TopicPartition } from 'waymark'
import { clock } from 'waymark/internal'
import { hold, release } from '../../memory/buffer-pool.ts'
import type { KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import type { ExtentOwner } from './extent-owner.ts'
import { encodeFooter, type ObjectExtent } from './object-format.ts'
import { Outcome, WAKING_MAX } from './waking.ts'

/** Objects of several shards have one body up to this size of all their batches. */
const SHARED_BYTES_MAX = 32 * 1024

export type Placed = Pick<ExtentOwner, 'handle'>

/** The batches that a partition has in one object. */
export class Extent<Owner extends Placed = ExtentOwner> implements ObjectExtent {
  readonly log: Owner
  readonly batches: RecordBatch[] = []
  readonly baseOffset: number
  lastOffset = -1
  maxTimestamp = 0
  /** Known when the object is sealed. */
  position = 0
  sizeBytes = 0
  /** The batches share them, up to WAKING_MAX each. */
  readonly outcomes: Outcome[] = []

  constructor(log: Owner, baseOffset: number) {
    this.log = log
    this.baseOffset = baseOffset
  }

  get topicPartition(): TopicPartition {
    return this.log.handle
  }

  /** Resolves when the last batch is committed, and rejects when it is refused. */
  get committing(): Promise<void> {
    return this.outcomes[this.outcomes.length - 1].promise
  }

  refuse(error: KafkaError): void {
    for (const outcome of this.outcomes) outcome.refuse(error)
  }

  add(batch: RecordBatch): void {
    const { bytes, lastOffset, maxTimestamp } = batch
    if (this.batches.length % WAKING_MAX === 0) this.outcomes.push(new Outcome())
    this.outcomes[this.outcomes.length - 1].batchCount++
    this.batches.push(batch)
    this.lastOffset = lastOffset
    this.sizeBytes += bytes.length
    // Records without a time age from now on. Others may have any 64 bits as a timestamp.
    const time = maxTimestamp < 0 ? clock.wallMs() : Math.min(maxTimestamp, Number.MAX_SAFE_INTEGER)
    this.maxTimestamp = Math.max(this.maxTimestamp, time)
  }
}

export class ObjectBody {
  readonly pieces: Uint8Array[] = []
  readonly footerPosition: number = 0
  readonly sizeBytes: number

  /** Gives each extent its position. */
  constructor(extents: readonly Extent<Placed>[]) {
    for (const extent of extents) {
      for (const { bytes } of extent.batches) this.pieces.push(bytes)
      extent.position = this.footerPosition
      this.footerPosition += extent.sizeBytes
    }
    const footer = encodeFooter(extents)
    this.pieces.push(footer)
    this.sizeBytes = this.footerPosition + footer.length
  }

  /** Holds the batches during an upload: their requests may be refused and answered meanwhile. */
  async holding<T>(upload: () => Promise<T>): Promise<T> {
    for (const piece of this.pieces) hold(piece)
    const outcome = await upload()
    for (const piece of this.pieces) release(piece)
    return outcome
  }
}

/**
 * The bodies of objects that are uploaded together. Small ones are the same, with the extents of
 * all: a directory then writes and syncs one file, and gives it several names.
 */
export function bodiesOf(objects: readonly (readonly Extent[])[]): ObjectBody[] {
  const all = objects.flat()
  const sizeBytes = all.reduce((sum, extent) => sum + extent.sizeBytes, 0)
  if (sizeBytes > SHARED_BYTES_MAX) return objects.map(extents => new ObjectBody(extents))
  return new Array<ObjectBody>(objects.length).fill(new ObjectBody(all))
}
