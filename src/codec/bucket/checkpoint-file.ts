/**
 * A checkpoint (docs/inside/formats.md): names a committed manifest of each shard. Garbage
 * collection keeps these until the checkpoint expires. Written once.
 */
import { isCount, type JsonFile, jsonFile, listOf, objectOf, orNull } from '../files/json-file.ts'
import { isUuid } from '../uuid.ts'
import { isCheckpointName } from './bucket-layout.ts'
import { isManifestName } from './committed-pointer.ts'
import type { ManifestName } from './manifest.ts'

export interface CheckpointShard {
  /** UUID. */
  shard: string
  /** The manifest has all writes up to this sequence. */
  sequence: number
  /** Null for a shard that had no rows yet. */
  manifest: ManifestName | null
}

export interface CheckpointFile {
  name: string
  clusterId: string
  /** Milliseconds since the epoch. */
  createdAt: number
  /** Null: never. */
  expiresAt: number | null
  /** In the order of the shards' numbers. */
  shards: CheckpointShard[]
}

const FILE = jsonFile<CheckpointFile>('waymark-checkpoint', {
  name: isCheckpointName,
  clusterId: isUuid,
  createdAt: isCount,
  expiresAt: orNull(isCount),
  shards: listOf(
    objectOf<CheckpointShard>({
      shard: isUuid,
      sequence: isCount,
      manifest: orNull(isManifestName),
    }),
  ),
})
export const encodeCheckpoint: JsonFile<CheckpointFile>['encode'] = FILE.encode
export const decodeCheckpoint: JsonFile<CheckpointFile>['decode'] = FILE.decode
