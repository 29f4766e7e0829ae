/** The rules of append() and planFetch(), written as plainly as possible. */
import type {
  AppendBatch,
  AppendRequest,
  ExtentLocation,
  FetchRequest,
  TopicPartition,
} from '../../../src/index.ts'

interface Remembered {
  epoch: number
  atHour: number
  batches: { sequence: number; recordCount: number; baseOffset: number }[]
}

export interface Log {
  startOffset: number
  nextOffset: number
  extents: ExtentLocation[]
  producers: Map<number, Remembered>
}

type Result = { status: string; baseOffset?: number }
const DAY_HOURS = 24

export class Model {
  hour = 0
  readonly #logs = new Map<string, Log>()
  readonly #removedAtHour = new Map<string, number>()

  logOf({ topicId, partition }: TopicPartition): Log {
    const name = `${topicId}/${partition}`
    const log = this.#logs.get(name) ?? {
      startOffset: 0,
      nextOffset: 0,
      extents: [],
      producers: new Map(),
    }
    this.#logs.set(name, log)
    return log
  }

  isRemoved(topicId: string): boolean {
    return this.hour - (this.#removedAtHour.get(topicId) ?? -DAY_HOURS) < DAY_HOURS
  }

  removeTopic(topicId: string): void {
    if (!this.isRemoved(topicId)) this.#removedAtHour.set(topicId, this.hour)
    for (const name of this.#logs.keys()) if (name.startsWith(topicId)) this.#logs.delete(name)
  }

  producerOf(tp: TopicPartition, id: number): Remembered | undefined {
    const known = this.logOf(tp).producers.get(id)
    return known !== undefined && this.hour - known.atHour < DAY_HOURS ? known : undefined
  }

  append(request: AppendRequest): Result[] {
    return request.batches.map(batch => this.appendBatch(request, batch))
  }

  appendBatch(object: Omit<AppendRequest, 'batches'>, batch: AppendBatch): Result {
    const { topicPartition, recordCount, position, sizeBytes, maxTimestamp } = batch
    if (this.isRemoved(topicPartition.topicId)) return { status: 'topic-removed' }
    const dropped = this.#checkProducer(batch)
    if (dropped !== undefined) return dropped
    const log = this.logOf(topicPartition)
    const baseOffset = log.nextOffset
    log.nextOffset += recordCount
    const last = log.extents.at(-1)
    if (last?.objectId === object.objectId && last.position + last.sizeBytes === position) {
      last.lastOffset += recordCount
      last.sizeBytes += sizeBytes
      last.maxTimestamp = Math.max(last.maxTimestamp, maxTimestamp)
    } else {
      log.extents.push({
        ...{ baseOffset, lastOffset: log.nextOffset - 1, position, sizeBytes, maxTimestamp },
        objectId: object.objectId,
        footerPosition: object.footerPosition ?? object.sizeBytes,
        objectSizeBytes: object.sizeBytes,
      })
    }
    return { status: 'appended', baseOffset }
  }

  /** Remembers the batch, or returns why it is dropped. */
  #checkProducer({ topicPartition, producer, recordCount }: AppendBatch): Result | undefined {
    if (producer === undefined) return undefined
    const { id, epoch, sequence } = producer
    const known = this.producerOf(topicPartition, id)
    if (known === undefined && sequence !== 0) return { status: 'unknown-producer' }
    if (known !== undefined && epoch < known.epoch) return { status: 'fenced' }
    const batches = known?.epoch === epoch ? known.batches : []
    const same = batches.findLast(
      one => one.sequence === sequence && one.recordCount === recordCount,
    )
    if (same !== undefined) return { status: 'duplicate', baseOffset: same.baseOffset }
    if (sequence !== sequenceAfter(batches)) return { status: 'out-of-order' }
    const log = this.logOf(topicPartition)
    const added = { sequence, recordCount, baseOffset: log.nextOffset }
    log.producers.set(id, { epoch, atHour: this.hour, batches: [...batches, added].slice(-5) })
    return undefined
  }

  truncate(tp: TopicPartition, offset: number): void {
    const log = this.logOf(tp)
    log.startOffset = offset
    log.extents = log.extents.filter(({ lastOffset }) => lastOffset >= offset)
  }

  planFetch(requests: readonly FetchRequest[], callBytesMax = Number.POSITIVE_INFINITY): object[] {
    let callBytes = 0
    return requests.map(({ topicPartition, offset, maxBytes = Number.POSITIVE_INFINITY }) => {
      const { startOffset, nextOffset, extents: all } = this.logOf(topicPartition)
      if (offset < startOffset || offset > nextOffset) {
        return { code: 'OUT_OF_RANGE', details: { startOffset, nextOffset } }
      }
      const extents: ExtentLocation[] = []
      let sizeBytes = 0
      for (const extent of all.filter(({ lastOffset }) => lastOffset >= offset)) {
        if (callBytes > 0 && (sizeBytes >= maxBytes || callBytes >= callBytesMax)) break
        extents.push({ ...extent })
        sizeBytes += extent.sizeBytes
        callBytes += extent.sizeBytes
      }
      return { startOffset, nextOffset, extents }
    })
  }

  /** The bytes and extents that are in use, by object. */
  usedObjects(): Map<string, [sizeBytes: number, extents: number]> {
    const used = new Map<string, [number, number]>()
    for (const { objectId, sizeBytes } of [...this.#logs.values()].flatMap(log => log.extents)) {
      const [bytes, count] = used.get(objectId) ?? [0, 0]
      used.set(objectId, [bytes + sizeBytes, count + 1])
    }
    return used
  }
}

export function sequenceAfter(batches: Remembered['batches']): number {
  const last = batches.at(-1)
  return last === undefined ? 0 : (last.sequence + last.recordCount) % 2 ** 31
}
