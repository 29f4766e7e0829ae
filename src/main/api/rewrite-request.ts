/**
 * Requests that rewrite parts of logs: replaceObjects, compactObjects and commitCompaction. Checks
 * everything that needs no state, and splits the request by shard.
 */
import type {
  CompactionUpdate,
  NewObject,
  OffsetRange,
  PartitionEpoch,
  TopicPartition,
} from '../../api.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { formatUuid } from '../../codec/uuid.ts'
import type {
  CompactObjectsPart,
  ExtentPart,
  ObjectPart,
  ReplaceObjectsPart,
  UpdatePartition,
} from '../../shared/writes/parts.ts'
import {
  checkArray,
  checkBoolean,
  checkEach,
  checkId,
  checkNumber,
  checkObject,
  LAST_OFFSET_MAX,
} from '../base/checks.ts'
import { checkExtent, refuseRepeated } from './add-objects-request.ts'
import { nameOf, type RoutedPartition, type Router } from './router.ts'

/** @throws INVALID_REQUEST */
export function checkReplaceObjects(
  router: Router,
  request: { objects: NewObject[]; expectedEpochs: PartitionEpoch[] },
): Map<number, ReplaceObjectsPart> {
  checkObject(request, 'request')
  const rewrite = new Rewrite<ReplaceObjectsPart['partitions'][number]>(router)
  rewrite.name(request.expectedEpochs, 'expectedEpochs', (tp, { epoch }, field) => {
    return { tp, epoch: checkNumber(epoch, `${field}.epoch`) }
  })
  rewrite.addObjects(request.objects, 'expected epoch')
  return rewrite.parts
}

/** @throws INVALID_REQUEST */
export function checkCompactObjects(
  router: Router,
  request: { objects: NewObject[]; updates: CompactionUpdate[] },
): Map<number, CompactObjectsPart> {
  checkObject(request, 'request')
  const rewrite = new Rewrite<UpdatePartition>(router)
  rewrite.name(request.updates, 'updates', checkUpdate)
  rewrite.addObjects(request.objects, 'compaction update')
  for (const named of rewrite.named.values()) checkCleanedWithin(named)
  return rewrite.parts
}

/** @throws INVALID_REQUEST */
export function checkCommitCompaction(
  router: Router,
  request: { updates: CompactionUpdate[] },
): Map<number, CompactObjectsPart> {
  checkObject(request, 'request')
  const rewrite = new Rewrite<UpdatePartition>(router)
  rewrite.name(request.updates, 'updates', checkUpdate)
  if (rewrite.named.size === 0) throw invalidRequest('updates is empty')
  return rewrite.parts
}

interface NamedPartition<P> {
  readonly routed: RoutedPartition
  readonly part: P
  /** Its position in the request of its shard. */
  readonly place: number
  /** Its new extents in all objects. */
  readonly extents: ExtentPart[]
}

/** A request that names each of its partitions once, and has new extents for them in objects. */
class Rewrite<P> {
  /** The request of each shard. */
  readonly parts = new Map<number, { partitions: P[]; objects: ObjectPart[] }>()
  readonly named = new Map<RoutedPartition, NamedPartition<P>>()
  readonly #router: Router

  constructor(router: Router) {
    this.#router = router
  }

  /** @throws INVALID_REQUEST, also when a partition is named twice */
  name<G extends { topicPartition: TopicPartition }>(
    list: readonly G[],
    listName: string,
    check: (tp: Uint8Array, given: G, field: string) => P,
  ): void {
    checkEach(list, listName, (given, field) => {
      checkObject(given, field)
      const routed = this.#router.route(given.topicPartition, `${field}.topicPartition`)
      if (this.named.has(routed)) {
        throw invalidRequest(`${field} names partition ${nameOf(routed)} a second time`)
      }
      const part = check(routed.tp, given, field)
      let ofShard = this.parts.get(routed.shard)
      if (ofShard === undefined) {
        ofShard = { partitions: [], objects: [] }
        this.parts.set(routed.shard, ofShard)
      }
      this.named.set(routed, { routed, part, place: ofShard.partitions.length, extents: [] })
      ofShard.partitions.push(part)
    })
  }

  /**
   * @param counterpart what each partition with extents must also have, for messages
   * @throws INVALID_REQUEST
   */
  addObjects(objects: readonly NewObject[], counterpart: string): void {
    if (checkArray(objects, 'objects').length === 0) throw invalidRequest('objects is empty')
    const ids = checkEach(objects, 'objects', (object, field) =>
      this.#addObject(object, field, counterpart),
    )
    refuseRepeated(ids, ids.length)
    for (const { routed, extents } of this.named.values()) {
      if (extents.length === 0) {
        throw invalidRequest(`partition ${nameOf(routed)} has ${counterpart} and no extents`)
      }
      extents.sort((a, b) => a.baseOffset - b.baseOffset)
      const next = extents.find((one, i) => i > 0 && one.baseOffset <= extents[i - 1].lastOffset)
      if (next === undefined) continue
      throw invalidRequest(`extents of ${nameOf(routed)} overlap at offset ${next.baseOffset}`)
    }
  }

  /** @returns the object's id in lower case */
  #addObject(object: NewObject, field: string, counterpart: string): string {
    checkObject(object, field)
    const part: ObjectPart = {
      id: checkId(object.objectId, `${field}.objectId`),
      footerPosition: checkNumber(object.footerPosition, `${field}.footerPosition`),
      sizeBytes: checkNumber(object.sizeBytes, `${field}.sizeBytes`),
      extents: [],
    }
    const partitions = new Set<RoutedPartition>()
    checkEach(object.extents, `${field}.extents`, (extent, where) => {
      checkObject(extent, where)
      const routed = this.#router.route(extent.topicPartition, `${where}.topicPartition`)
      const named = this.named.get(routed)
      if (named === undefined) {
        throw invalidRequest(`${where}: partition ${nameOf(routed)} has no ${counterpart}`)
      }
      if (partitions.has(routed)) {
        throw invalidRequest(`${where}: partition ${nameOf(routed)} has two extents in ${field}`)
      }
      partitions.add(routed)
      checkExtent(extent, where)
      // No spread: with a field behind it, V8 makes a hidden class for each object.
      const { baseOffset, lastOffset, maxTimestamp, position, sizeBytes } = extent
      const partition = named.place
      const checked = { baseOffset, lastOffset, maxTimestamp, position, sizeBytes, partition }
      part.extents.push(checked)
      named.extents.push(checked)
    })
    const [shard, other] = new Set([...partitions].map(routed => routed.shard))
    if (shard === undefined) throw invalidRequest(`${field}.extents is empty`)
    if (other !== undefined) {
      throw invalidRequest(
        `${field} has extents of shards ${shard} and ${other}; an object belongs to one`,
      )
    }
    this.parts.get(shard)?.objects.push(part)
    return formatUuid(part.id)
  }
}

function checkUpdate(tp: Uint8Array, update: CompactionUpdate, field: string): UpdatePartition {
  const cleaned = checkRanges(update.cleanedRanges, `${field}.cleanedRanges`)
  return {
    tp,
    expectedEpoch: checkNumber(update.expectedEpoch, `${field}.expectedEpoch`),
    cleanedAt: checkNumber(update.cleanedAt, `${field}.cleanedAt`),
    cleanedRanges: cleaned.map(({ baseOffset, lastOffset }, i) => {
      const where = `${field}.cleanedRanges[${i}].hasTombstones`
      const hasTombstones = checkBoolean(update.cleanedRanges[i].hasTombstones, where)
      return { baseOffset, lastOffset, hasTombstones }
    }),
    removedTombstoneRanges: checkRanges(
      update.removedTombstoneRanges,
      `${field}.removedTombstoneRanges`,
    ),
  }
}

/** The ranges must be in order, and must not overlap. */
function checkRanges(ranges: readonly OffsetRange[], field: string): OffsetRange[] {
  return checkEach(ranges, field, (range, where, i) => {
    checkObject(range, where)
    const baseOffset = checkNumber(range.baseOffset, `${where}.baseOffset`)
    const lastOffset = checkNumber(range.lastOffset, `${where}.lastOffset`, LAST_OFFSET_MAX)
    if (baseOffset > lastOffset) {
      throw invalidRequest(`${where} is inverted: [${baseOffset}, ${lastOffset}]`)
    }
    if (i > 0 && baseOffset <= ranges[i - 1].lastOffset) {
      throw invalidRequest(
        `${where} begins at ${baseOffset}, but the range before it ends at ` +
          `${ranges[i - 1].lastOffset}`,
      )
    }
    return { baseOffset, lastOffset }
  })
}

/** Cleaned ranges must lie within the offsets of the new extents. */
function checkCleanedWithin({ routed, part, extents }: NamedPartition<UpdatePartition>): void {
  const first = part.cleanedRanges.at(0)
  const last = part.cleanedRanges.at(-1)
  if (first === undefined || last === undefined) return
  const { baseOffset } = extents[0]
  const { lastOffset } = extents[extents.length - 1]
  if (first.baseOffset >= baseOffset && last.lastOffset <= lastOffset) return
  throw invalidRequest(
    `cleaned ranges of ${nameOf(routed)} reach from ${first.baseOffset} to ${last.lastOffset}, ` +
      `its new extents only from ${baseOffset} to ${lastOffset}`,
  )
}
