/** Reads of the object rows, for garbage collection and listObjects(). */
import type { ListedObject } from '../../api.ts'
import { keyId, ROW_TYPE } from '../../codec/keys.ts'
import { decodeObject, OBJECT_STATE, type ObjectRow } from '../../codec/rows.ts'
import {
  bytes,
  count,
  list,
  nullable,
  optional,
  ownBlob,
  type Shape,
  struct,
  uuid,
} from '../../codec/shape.ts'
import { formatUuid, UUID_BYTES } from '../../codec/uuid.ts'
import type { ShardView } from '../view/shard-view.ts'
import { type Read, readKeys } from './read.ts'

/** One scan reads so many rows or deletes: the other calls of the worker wait. */
const SCAN_ROWS_MAX = 250

/** No extent refers to the object, and none can in future. */
export function isGarbage({ state, liveExtents }: ObjectRow): boolean {
  return state !== OBJECT_STATE.preregistered && liveExtents === 0
}

interface CollectableScan {
  /** The id after which the scan begins; undefined: at the first object. */
  after: Uint8Array | undefined
  /** Preregistrations of this time or earlier have expired. */
  madeBy: number
}

export interface CollectableObjects {
  /** Ids of expired preregistrations, ascending. */
  expired: Uint8Array[]
  /** Ascending. */
  garbage: { id: Uint8Array; sizeBytes: number }[]
  /** The time of the oldest other preregistration; null when there is none. */
  oldestMadeAt: number | null
  /** The `after` of the next scan; undefined at the end. */
  next: Uint8Array | undefined
}

const id: Shape<Uint8Array> = bytes(UUID_BYTES)

export const scanCollectable: Read<CollectableScan, CollectableObjects> = {
  args: struct({ after: optional(id), madeBy: count }),
  result: struct({
    expired: list(ownBlob),
    garbage: list(struct({ id: ownBlob, sizeBytes: count })),
    oldestMadeAt: nullable(count),
    next: optional(ownBlob),
  }),
  run(view, { after, madeBy }) {
    const expired: Uint8Array[] = []
    const garbage: CollectableObjects['garbage'] = []
    let oldestMadeAt: number | null = null
    const next = scanRows(view, after, (key, row) => {
      if (isGarbage(row)) garbage.push({ id: keyId(key).slice(), sizeBytes: row.sizeBytes })
      else if (row.state === OBJECT_STATE.preregistered) {
        if (row.updatedAt <= madeBy) expired.push(keyId(key).slice())
        else oldestMadeAt = Math.min(oldestMadeAt ?? row.updatedAt, row.updatedAt)
      }
    })
    return { expired, garbage, oldestMadeAt, next }
  },
}

interface ObjectsInUse {
  /** Ascending. There may be none before the end. */
  objects: ListedObject[]
  /** The id after which the next scan begins; undefined at the end. */
  next: Uint8Array | undefined
}

/** The objects that have extents, after an id or from the first on. */
export const scanObjects: Read<Uint8Array | undefined, ObjectsInUse> = {
  args: optional(id),
  result: struct({
    objects: list(
      struct<ListedObject>({
        objectId: uuid,
        sizeBytes: count,
        footerPosition: count,
        dataBytes: count,
        usedBytes: count,
        extentCount: count,
        updatedAt: count,
      }),
    ),
    next: optional(ownBlob),
  }),
  run(view, after) {
    const objects: ListedObject[] = []
    const next = scanRows(view, after, (key, row) => {
      if (row.liveExtents === 0) return
      objects.push({
        objectId: formatUuid(keyId(key)),
        sizeBytes: row.sizeBytes,
        footerPosition: row.footerPosition,
        dataBytes: row.totalDataBytes,
        usedBytes: row.totalDataBytes - row.removedDataBytes,
        extentCount: row.liveExtents,
        updatedAt: row.updatedAt,
      })
    })
    return { objects, next }
  },
}

/**
 * Visits the next rows of objects after an id. A key is good during its visit.
 * @returns the id to go on after; undefined at the end
 */
function scanRows(
  view: ShardView,
  after: Uint8Array | undefined,
  visit: (key: Uint8Array, row: ObjectRow) => void,
): Uint8Array | undefined {
  const scan = view.cursor(Uint8Array.of(ROW_TYPE.object))
  scan.showsDeletes = true
  if (after === undefined) scan.seekFirst()
  else {
    const key = readKeys.object(after)
    scan.seek(key)
    if (scan.valid && Buffer.compare(scan.key(), key) === 0) scan.next()
  }
  for (let rows = 1; scan.valid; rows++, scan.next()) {
    const key = scan.key()
    if (!scan.isDelete()) visit(key, decodeObject(key, scan.value()))
    if (rows === SCAN_ROWS_MAX) return keyId(key).slice()
  }
  return undefined
}

type CollectableState = 'unknown' | 'used' | 'garbage'
const STATES: readonly CollectableState[] = ['unknown', 'used', 'garbage']

/** In the order of the ids. */
export const getObjectStates: Read<readonly Uint8Array[], CollectableState[]> = {
  args: list(id) as Shape<readonly Uint8Array[]>,
  result: list({
    put: (out, state) => out.u8(STATES.indexOf(state)),
    get: reader => STATES[reader.u8()],
  }),
  run: (view, ids) =>
    ids.map(own => {
      const key = readKeys.object(own)
      const value = view.get(key)
      if (value === undefined) return 'unknown'
      return isGarbage(decodeObject(key, value)) ? 'garbage' : 'used'
    }),
}
