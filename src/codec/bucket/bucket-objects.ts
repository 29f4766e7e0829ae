/**
 * The kinds of objects that Waymark reads from the bucket (docs/inside/formats.md): the size limit,
 * the decoder, and the key that belongs to the contents.
 */

import { corruption } from '../errors.ts'
import { JSON_FILE_BYTES_MAX } from '../files/json-file.ts'
import {
  checkpointKey,
  clusterKey,
  committedKey,
  leaseKey,
  manifestKey,
  originKey,
  retiredKey,
  tailKey,
  unusedKey,
} from './bucket-layout.ts'
import { type CheckpointFile, decodeCheckpoint } from './checkpoint-file.ts'
import { type ClusterFile, decodeCluster } from './cluster-file.ts'
import { decodeCommitted } from './committed-pointer.ts'
import { decodeLease, type LeaseFile } from './lease-file.ts'
import { decodeManifest, MANIFEST_BYTES_MAX, type Manifest, type ManifestName } from './manifest.ts'
import { decodeOrigin, type OriginFile } from './origin-file.ts'
import { decodeRetired, type RetiredFile } from './retired-file.ts'
import { decodeTail, TAIL_OBJECT_BYTES_MAX, type Tail } from './tail.ts'
import { decodeUnused, type UnusedFile } from './unused-file.ts'

export interface ObjectKind<T> {
  readonly bytesMax: number
  /** @throws CORRUPTION naming `file` */
  readonly decode: (bytes: Uint8Array, file: string) => T
  readonly keyOf: (contents: T) => string
}

export const CLUSTER_OBJECT: ObjectKind<ClusterFile> = {
  bytesMax: JSON_FILE_BYTES_MAX,
  decode: decodeCluster,
  keyOf: ({ clusterId }) => clusterKey(clusterId),
}
export const COMMITTED_OBJECT: ObjectKind<ManifestName> = {
  bytesMax: JSON_FILE_BYTES_MAX,
  decode: decodeCommitted,
  keyOf: ({ shard }) => committedKey(shard),
}
export const CHECKPOINT_OBJECT: ObjectKind<CheckpointFile> = {
  bytesMax: JSON_FILE_BYTES_MAX,
  decode: decodeCheckpoint,
  keyOf: ({ clusterId, name }) => checkpointKey(clusterId, name),
}
export const LEASE_OBJECT: ObjectKind<LeaseFile> = {
  bytesMax: JSON_FILE_BYTES_MAX,
  decode: decodeLease,
  keyOf: ({ shard, readerId }) => leaseKey(shard, readerId),
}
export const ORIGIN_OBJECT: ObjectKind<OriginFile> = {
  bytesMax: JSON_FILE_BYTES_MAX,
  decode: decodeOrigin,
  keyOf: ({ shard }) => originKey(shard),
}
export const RETIRED_OBJECT: ObjectKind<RetiredFile> = {
  bytesMax: JSON_FILE_BYTES_MAX,
  decode: decodeRetired,
  keyOf: ({ shards }) => retiredKey(shards[0]),
}
export const UNUSED_OBJECT: ObjectKind<UnusedFile> = {
  bytesMax: JSON_FILE_BYTES_MAX,
  decode: decodeUnused,
  keyOf: ({ shard }) => unusedKey(shard),
}
export const MANIFEST_OBJECT: ObjectKind<Manifest> = {
  bytesMax: MANIFEST_BYTES_MAX,
  decode: decodeManifest,
  keyOf: manifestKey,
}
export const TAIL_OBJECT: ObjectKind<Tail> = {
  bytesMax: TAIL_OBJECT_BYTES_MAX,
  decode: decodeTail,
  keyOf: tailKey,
}

/** @throws CORRUPTION naming `key`, also when the contents belong under another key */
export function decodeObject<T>(kind: ObjectKind<T>, bytes: Uint8Array, key: string): T {
  const contents = kind.decode(bytes, key)
  const expected = kind.keyOf(contents)
  if (expected !== key) throw corruption(`${key} has the contents of ${expected}`, { file: key })
  return contents
}
