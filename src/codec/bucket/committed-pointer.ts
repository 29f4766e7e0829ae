/**
 * The committed pointer of a shard (docs/inside/formats.md): a small object with the name of the
 * newest committed manifest, replaced after each commit. Readers of the bucket need it, because a
 * manifest may be in the bucket and never have been committed.
 */
import { type Check, isCount, jsonFile, objectOf } from '../files/json-file.ts'
import { isUuid } from '../uuid.ts'
import { type ManifestName, manifestName } from './manifest.ts'

export const isManifestName: Check<ManifestName> = objectOf({
  shard: isUuid,
  epoch: isCount,
  version: isCount,
})
const FILE = jsonFile<{ manifest: ManifestName }>('waymark-committed', { manifest: isManifestName })

export function encodeCommitted(manifest: ManifestName): Uint8Array {
  return FILE.encode({ manifest: manifestName(manifest) })
}

/** @throws CORRUPTION naming `file` */
export function decodeCommitted(bytes: Uint8Array, file: string): ManifestName {
  return FILE.decode(bytes, file).manifest
}
