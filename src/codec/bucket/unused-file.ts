/**
 * Where garbage collection has to look for a shard's objects without extents
 * (docs/inside/formats.md). It spares a new leader the rows of all other objects. Without it,
 * nothing is lost but time.
 */
import { isCount, type JsonFile, jsonFile, listOf } from '../files/json-file.ts'
import { isUuid } from '../uuid.ts'

export interface UnusedFile {
  /** UUID. */
  shard: string
  /** An object without extents is in one of the ranges, or its row is newer than this. */
  sequence: number
  /** The first and the last id of each range. */
  ids: (readonly [first: string, last: string])[]
}

function isRange(value: unknown): value is readonly [string, string] {
  return listOf(isUuid)(value) && value.length === 2 && value[0] <= value[1]
}

const FILE = jsonFile<UnusedFile>('waymark-unused', {
  shard: isUuid,
  sequence: isCount,
  ids: listOf(isRange),
})
export const encodeUnused: JsonFile<UnusedFile>['encode'] = FILE.encode
export const decodeUnused: JsonFile<UnusedFile>['decode'] = FILE.decode
