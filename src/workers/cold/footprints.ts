/**
 * A call's footprint: keys for the rows that it reads or changes (call-order.ts). A key meets
 * itself, and the keys that begin with it:
 *
 *   the shard ⊃ a topic ⊃ a partition's end:  appends, and records
 *                       ⊃ a partition's body: the extents that it has, and what was cleaned
 *             ⊃ an object's id; a request's id
 *             ⊃ the calls of members that keep the default order
 *
 * A call that names only offsets which a partition has already needs only its body. So retention
 * and levelling, which read the coldest rows, hold up no append.
 *
 * A truncation or replacement also counts down the rows of objects, which other partitions share.
 * Those counts come out the same in any order.
 */
import { ByteReader } from '../../codec/bytes.ts'
import { TP_BYTES } from '../../codec/keys.ts'
import { UUID_BYTES } from '../../codec/uuid.ts'
import { getRead, type ReadName } from '../../shared/reads/index.ts'
import { namedInAppend } from '../../shared/writes/append-format.ts'
import {
  compactObjectsPart,
  type ObjectPart,
  replaceObjectsPart,
} from '../../shared/writes/parts.ts'
import { WRITE_KIND, WRITE_OPTION, writeArgumentsAt } from '../../shared/writes/write-kinds.ts'
import { namedInAdd } from '../writes/add-objects.ts'

export interface Footprint {
  readonly keys: readonly string[]
  /** Whether later calls wait for this one: only for a write. */
  readonly holds: boolean
}

/** The state that a call meets. */
export interface Surroundings {
  /** Whether the partition has extents, and its next offset is above `offset`. False if unknown. */
  isBeforeEnd(tp: Uint8Array, offset: number): boolean
  isHeld(key: string): boolean
}

const SHARD = ''
const IN_ORDER = 'n'
const TOPIC_KEY_LENGTH: number = 1 + UUID_BYTES
const WHOLE_SHARD: Footprint = { keys: [SHARD], holds: true }
const READ_OF_SHARD: Footprint = { keys: [SHARD], holds: false }
const NOTHING: Footprint = { keys: [], holds: false }
/** Pages of scans of the whole shard. */
const READS_OF_ALL: ReadonlySet<ReadName> = new Set([
  'scanCollectable',
  'scanObjects',
  'scanPartitions',
  'getObjectStates',
])
const READS_OF_RECORDS: ReadonlySet<ReadName> = new Set(['getRecord', 'getRecords', 'scanRecords'])

/** The fields of a read's arguments that tell what it is about. */
interface Query {
  tp?: Uint8Array
  place?: { tp: Uint8Array }
  offset?: number
  maxOffset?: number
}

function keyOf(kind: 'p' | 'o' | 'r', bytes: Uint8Array): string {
  return kind + String.fromCharCode.apply(null, bytes as unknown as number[])
}

const endOf = (tp: Uint8Array): string => `${keyOf('p', tp)}e`
const bodyOf = (tp: Uint8Array): string => `${keyOf('p', tp)}b`

/** Whether other keys begin with this one. */
export function isWide(key: string): boolean {
  return key === SHARD || (key[0] === 'p' && key.length === TOPIC_KEY_LENGTH)
}

/** The keys that this one begins with. */
export function widerThan(key: string): string[] {
  if (key === SHARD) return []
  return key[0] === 'p' && !isWide(key) ? [SHARD, key.slice(0, TOPIC_KEY_LENGTH)] : [SHARD]
}

/** @param lastOffset the greatest offset that the call names */
function partitionKeys(around: Surroundings, tp: Uint8Array, lastOffset?: number): string[] {
  const end = endOf(tp)
  // While an earlier call holds the end, the state that this call meets is not known.
  const isInBody =
    lastOffset !== undefined && !around.isHeld(end) && around.isBeforeEnd(tp, lastOffset)
  return isInBody ? [bodyOf(tp)] : [bodyOf(tp), end]
}

/** The footprint of any call with `writeOrder: 'shard'`. @param request its arguments */
export function footprintInShardOrder(request: Uint8Array, isRead: boolean): Footprint {
  if (!isRead) return WHOLE_SHARD
  const hasSnapshot = request[0] !== 0
  return hasSnapshot ? NOTHING : READ_OF_SHARD
}

/** For a call of a member that keeps the default order: it meets all other such calls. */
export function keptInOrder({ keys, holds }: Footprint): Footprint {
  return { keys: [...keys, IN_ORDER], holds }
}

/** @param request the arguments of REQUEST.read */
export function footprintOfRead(request: Uint8Array, around: Surroundings): Footprint {
  const reader = new ByteReader(request, 'request')
  // A snapshot gives the same answer at any time.
  if (reader.varint() !== 0) return NOTHING
  const read = orUndefined(() => getRead(reader))
  if (read === undefined || READS_OF_ALL.has(read.name)) return READ_OF_SHARD
  const { name, args } = read
  const queries: readonly unknown[] = Array.isArray(args) ? args : [args]
  const keys = queries.flatMap(query => keysOfQuery(name, query as Query | Uint8Array, around))
  return { keys, holds: false }
}

function keysOfQuery(name: ReadName, query: Query | Uint8Array, around: Surroundings): string[] {
  if (query instanceof Uint8Array) {
    return query.length === UUID_BYTES ? [keyOf('p', query)] : partitionKeys(around, query)
  }
  const tp = query.place?.tp ?? query.tp
  if (tp === undefined) return [SHARD]
  if (READS_OF_RECORDS.has(name)) return [endOf(tp)]
  if (name === 'listExtents') return partitionKeys(around, tp, query.maxOffset)
  return partitionKeys(around, tp, name.startsWith('findByOffset') ? query.offset : undefined)
}

/** @param write as encodeWrite() made it */
export function footprintOfWrite(write: Uint8Array, around: Surroundings): Footprint {
  const keys = orUndefined(() => keysOfWrite(write, around))
  if (keys === undefined) return WHOLE_SHARD
  const hasId = (write[0] & WRITE_OPTION.requestId) !== 0
  if (hasId) keys.push(keyOf('r', write.subarray(1, 1 + UUID_BYTES)))
  return { keys, holds: true }
}

function keysOfWrite(write: Uint8Array, around: Surroundings): string[] {
  const argumentsAt = writeArgumentsAt(write)
  const reader = new ByteReader(write, 'write', argumentsAt, write.length)
  const idsOf = (kind: 'p' | 'o'): string[] =>
    Array.from({ length: reader.remaining / UUID_BYTES }, () => keyOf(kind, reader.raw(UUID_BYTES)))
  switch (write[argumentsAt - 1]) {
    case WRITE_KIND.preregisterObjects:
      return []
    case WRITE_KIND.addObjects: {
      const { objects, partitions } = namedInAdd(reader, write[0])
      return [...objects.map(id => keyOf('o', id)), ...partitions.map(endOf)]
    }
    case WRITE_KIND.append: {
      const { objectAt, tpPositions } = namedInAppend(reader)
      const ends = tpPositions.map(at => endOf(write.subarray(at, at + TP_BYTES)))
      return [keyOf('o', write.subarray(objectAt, objectAt + UUID_BYTES)), ...ends]
    }
    case WRITE_KIND.records:
    case WRITE_KIND.checkedRecords:
    case WRITE_KIND.fencedRecords:
      return [endOf(reader.raw(TP_BYTES))]
    case WRITE_KIND.setStartOffset:
      return partitionKeys(around, reader.raw(TP_BYTES), reader.varint())
    case WRITE_KIND.replaceObjects: {
      const { partitions, objects } = replaceObjectsPart.get(reader)
      return keysOfRewrite(around, partitions, objects)
    }
    case WRITE_KIND.compactObjects:
    case WRITE_KIND.commitCompaction: {
      const { partitions, objects } = compactObjectsPart.get(reader)
      return keysOfRewrite(around, partitions, objects)
    }
    case WRITE_KIND.removeTopics:
      return idsOf('p')
    case WRITE_KIND.expireObjects:
      reader.varint()
      return idsOf('o')
    case WRITE_KIND.forgetObjects:
      return idsOf('o')
    default:
      return [SHARD]
  }
}

type Ranges = readonly { lastOffset: number }[]

function keysOfRewrite(
  around: Surroundings,
  partitions: readonly {
    tp: Uint8Array
    cleanedRanges?: Ranges
    removedTombstoneRanges?: Ranges
  }[],
  objects: readonly ObjectPart[],
): string[] {
  const lastOffsets = partitions.map(({ cleanedRanges, removedTombstoneRanges }) =>
    Math.max(
      cleanedRanges?.at(-1)?.lastOffset ?? 0,
      removedTombstoneRanges?.at(-1)?.lastOffset ?? 0,
    ),
  )
  for (const { partition, lastOffset } of objects.flatMap(({ extents }) => extents)) {
    lastOffsets[partition] = Math.max(lastOffsets[partition], lastOffset)
  }
  return [
    ...objects.map(({ id }) => keyOf('o', id)),
    ...partitions.flatMap(({ tp }, i) => partitionKeys(around, tp, lastOffsets[i])),
  ]
}

function orUndefined<T>(decode: () => T): T | undefined {
  try {
    return decode()
  } catch {
    // A member of a newer release has sent it: it is refused when its turn comes.
    return undefined
  }
}
