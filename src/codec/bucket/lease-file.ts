/**
 * The lease of a read replica on a shard (docs/inside/formats.md). Until it expires, garbage
 * collection keeps the manifest that it names with its tables, and every newer manifest. The
 * replica replaces it again and again.
 */

import { isCount, type JsonFile, jsonFile, orNull } from '../files/json-file.ts'
import { WRITER_CHECKS } from '../files/writer-checks.ts'
import { isUuid } from '../uuid.ts'
import type { Writer } from '../versions.ts'
import { isManifestName } from './committed-pointer.ts'
import type { ManifestName } from './manifest.ts'

export interface LeaseFile extends Writer {
  /** UUID. It names the file, and changes when the replica restarts or the lease has lapsed. */
  readerId: string
  /** The replica's first `readerId`, if that is another one. Reports name the replica by it. */
  replicaId?: string
  /** UUID. */
  shard: string
  /** Milliseconds since the epoch, by the replica's clock. */
  expiresAt: number
  /** Null while the shard has no manifest: then garbage collection keeps everything. */
  manifest: ManifestName | null
}

const FILE = jsonFile<LeaseFile>('waymark-lease', {
  readerId: isUuid,
  replicaId: value => value === undefined || isUuid(value),
  shard: isUuid,
  expiresAt: isCount,
  manifest: orNull(isManifestName),
  ...WRITER_CHECKS,
})
export const encodeLease: JsonFile<LeaseFile>['encode'] = FILE.encode
export const decodeLease: JsonFile<LeaseFile>['decode'] = FILE.decode
