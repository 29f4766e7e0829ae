/** Answers the collector's reads of object rows from a shard's history, in place of a worker. */
import { objectKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { formatUuid } from '../../../src/codec/uuid.ts'
import type { scanCollectable } from '../../../src/shared/reads/object-reads.ts'
import type { SimShard } from './sim-shard.ts'

type Scan = Parameters<typeof scanCollectable.run>[1]

/** @param keys of the bucket: an object's row goes together with the object */
export function objectReadsOf(shard: SimShard, keys: ReadonlySet<string>): object {
  const droppedAt = (id: string): number => shard.changes.findLastIndex(one => one.id === id) + 1
  return {
    async read(_name: 'scanCollectable', { ranges, fromSequence }: Scan) {
      const older = new Set(shard.garbageAt(Math.max(0, fromSequence - 1)))
      const objects = shard
        .garbageAt(shard.changes.length)
        .filter(id => !older.has(id) && keys.has(objectKey(id)))
        .filter(id => ranges.some(({ first, last }) => first <= id && id <= last))
        .sort()
        .map(objectId => ({
          objectId,
          sizeBytes: 3,
          isPreregistered: false,
          sequence: droppedAt(objectId),
        }))
      return { objects, rowCount: objects.length, next: undefined }
    },
    async readUnchanged(_name: 'getObjectStates', ids: readonly Uint8Array[], sequence: number) {
      const garbage = new Set(shard.garbageAt(sequence))
      return ids.map(id => (garbage.has(formatUuid(id)) ? 'garbage' : 'used'))
    },
  }
}
