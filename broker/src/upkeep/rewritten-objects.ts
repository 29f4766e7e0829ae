/**
 * The objects that upkeep writes (docs/inside/broker.md). They have the format of all others, with
 * a mark between their batches and their footer:
 *
 *   batches | "WMU", 1 | footer
 *
 * The mark belongs to no extent. So the metastore's sizes of an object tell without a GET whether
 * upkeep has written it: in other objects the bytes of no extent are none, or whole batches.
 */
import type { ListedObject, NewExtent, NewObject } from 'waymark'
import { encodeFooter } from '../log/upload/object-format.ts'
import { inLayoutOrder, keyOf } from './parts.ts'

const MARK = Buffer.from('WMU\x01', 'latin1')
/** An extent of this size gets an object of its own, which no neighbour keeps alive. */
const LONE_BYTES_MIN = 4 * 1024 * 1024
export const SHARED_BYTES_MAX: number = 16 * 1024 * 1024

export interface WrittenExtent extends Omit<NewExtent, 'position' | 'sizeBytes'> {
  /** Whole batches in the order of their offsets; there may be none. */
  readonly pieces: readonly Uint8Array[]
}

interface Body extends Omit<NewObject, 'objectId'> {
  readonly pieces: Uint8Array[]
}

export function isRewritten({ footerPosition, dataBytes }: ListedObject): boolean {
  return footerPosition - dataBytes === MARK.length
}

/** The bytes of all batches in an object: also those of other shards, and those never committed. */
export function batchBytesOf(object: ListedObject): number {
  return isRewritten(object) ? object.dataBytes : object.footerPosition
}

/**
 * Shares extents out among objects. Sorted by partition, neighbours can be read by one GET.
 * @param bytesMax a lower limit than usual for objects with several extents
 */
export function layOut(extents: readonly WrittenExtent[], bytesMax = Infinity): Body[] {
  const sharedBytesMax = Math.min(SHARED_BYTES_MAX, bytesMax)
  const bodies: Body[] = []
  const begin = (): Body => {
    bodies.push({ extents: [], pieces: [], footerPosition: 0, sizeBytes: 0 })
    return bodies[bodies.length - 1]
  }
  // An object has only one extent of a partition: the nth of each goes to the nth open object.
  const open: Body[] = []
  const placed = new Map<string, number>()
  for (const { pieces, ...extent } of extents.toSorted(byPartition)) {
    const sizeBytes = pieces.reduce((sum, { length }) => sum + length, 0)
    const key = keyOf(extent.topicPartition)
    const nth = placed.get(key) ?? 0
    const isLone = sizeBytes >= LONE_BYTES_MIN
    if (!isLone) {
      const hasRoom = nth < open.length && open[nth].footerPosition + sizeBytes <= sharedBytesMax
      if (!hasRoom) open[nth] = begin()
      placed.set(key, nth + 1)
    }
    const body = isLone ? begin() : open[nth]
    body.extents.push(Object.assign(extent, { position: body.footerPosition, sizeBytes }))
    for (const piece of pieces) body.pieces.push(piece)
    body.footerPosition += sizeBytes
  }
  for (const body of bodies) {
    const footer = encodeFooter(body.extents)
    body.pieces.push(MARK, footer)
    body.footerPosition += MARK.length
    body.sizeBytes = body.footerPosition + footer.length
  }
  return bodies
}

export function byPartition(a: WrittenExtent, b: WrittenExtent): number {
  return inLayoutOrder(a.topicPartition, b.topicPartition) || a.baseOffset - b.baseOffset
}
