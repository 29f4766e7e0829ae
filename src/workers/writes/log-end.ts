/** Adds extents to the end of a partition's log, for addObjects and append. */
import { CopiedExtent } from '../../codec/copied-extent.ts'
import { keyNumber, TP_BYTES } from '../../codec/keys.ts'
import { encodePartition } from '../../codec/rows.ts'
import { UUID_BYTES } from '../../codec/uuid.ts'
import { findPartition } from '../../shared/reads/read.ts'
import { sideBySide } from '../../shared/tables/cold-read.ts'
import type { ShardView } from '../../shared/view/shard-view.ts'
import type { AddedObject, CopiedRequest } from './copied-request.ts'
import { isTopicRemoved, keys, scratch, uncountable, type WriteContext } from './write-context.ts'

/** The next extent of a log. Between begin() and end(), `baseOffset` is the log's next offset. */
class LogEnd extends CopiedExtent {
  /** @param head of the request's present partition */
  begin({ heads }: WriteContext, request: CopiedRequest, head: number): void {
    this.source = request.view
    this.tpAt = request.tpAt
    this.baseOffset = heads.nextOffset(head)
    this.logBytes = heads.sizeBytes(head)
    this.logExtents = Math.max(0, heads.extentCount(head))
  }

  /** Writes the extent whose numbers are at `numbersAt`. The caller then moves `baseOffset`. */
  add({ rows }: WriteContext, object: AddedObject, sizeBytes: number): void {
    object.row.totalDataBytes += sizeBytes
    object.row.liveExtents++
    this.objectAt = object.at
    this.objectEnd = object.end
    this.logBytes += sizeBytes
    this.logExtents++
    if (this.logBytes > Number.MAX_SAFE_INTEGER) {
      throw uncountable(new Uint8Array(this.source.buffer, this.tpAt, TP_BYTES))
    }
    rows.putCopied(this)
  }

  /** Moves the head behind the new extents. */
  end({ heads, rows }: WriteContext, request: CopiedRequest, head: number, lastTerm: number): void {
    const isNew = heads.extentCount(head) < 0
    heads.set(head, this.baseOffset, this.logBytes, this.logExtents, lastTerm)
    // Later appends do not change this row: the last extent has the log's length (withAppends()).
    if (isNew) rows.put(keys.partition(request.tp), this.#firstRow())
  }

  #firstRow(): Uint8Array {
    return encodePartition(scratch, {
      startOffset: 0,
      nextOffset: this.baseOffset,
      cleaningEpoch: 0,
      sizeBytes: this.logBytes,
      extentCount: this.logExtents,
    })
  }
}

/** Reused by all writes of the thread. */
export const logEnd: LogEnd = new LogEnd()

/** The head of the request's present partition; -1 if its topic was removed. @throws ColdRead */
export function headOf(context: WriteContext, request: CopiedRequest): number {
  const head = context.heads.findAt(request.view, request.tpAt)
  // A removed topic has no heads.
  return head >= 0 || isTopicRemoved(context, request.tp) ? head : loadHead(context, request.tp)
}

/** Reads all that the first append to a partition reads. @throws ColdRead */
export function touchHead(view: ShardView, tp: Uint8Array): void {
  const steps = [
    () => view.get(keys.removedTopic(tp.subarray(0, UUID_BYTES))),
    () => findPartition(view, tp) !== undefined && lastTermOf(view, tp),
  ]
  sideBySide(steps, step => step())
}

/** Reads a partition's head from its rows. */
function loadHead({ heads, view }: WriteContext, tp: Uint8Array): number {
  const row = findPartition(view, tp)
  const lastTerm = row === undefined ? -1 : lastTermOf(view, tp)
  const head = heads.add(tp)
  heads.set(head, row?.nextOffset ?? 0, row?.sizeBytes ?? 0, row?.extentCount ?? -1, lastTerm)
  return head
}

/** Only for a partition with a row: all terms of a removed one are deletes. */
function lastTermOf(view: ShardView, tp: Uint8Array): number {
  const terms = view.cursor(keys.termPrefix(tp))
  terms.seekLast()
  return terms.valid ? keyNumber(terms.key()) : -1
}
