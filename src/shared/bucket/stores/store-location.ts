/** Where the bucket is: what `objectStore` and the options of its cloud say (store-options.ts). */
import type { AzureOptions, CloudLocation, GcsOptions } from '../cloud-options.ts'
import type { ObjectStore } from '../object-store.ts'
import type { S3Location } from '../s3-options.ts'

/** A bucket that is reached over HTTP. Its type is also the name of its option. */
export type RemoteLocation =
  | { type: 's3'; location: S3Location }
  | { type: 'gcs'; location: CloudLocation<GcsOptions> }
  | { type: 'azure'; location: CloudLocation<AzureOptions> }

export type StoreLocation =
  | { type: 'directory'; root: string }
  | RemoteLocation
  | { type: 'memory'; name: string }
  /** The caller's own implementation. */
  | { type: 'object'; store: ObjectStore }

export const SCHEMES = { s3: 's3://', gcs: 'gs://', azure: 'azblob://' } as const

/** The kind of remote bucket that a value of `objectStore` names, if any. */
export function remoteTypeOf(objectStore: unknown): RemoteLocation['type'] | undefined {
  const types = Object.keys(SCHEMES) as RemoteLocation['type'][]
  return types.find(
    type => typeof objectStore === 'string' && objectStore.startsWith(SCHEMES[type]),
  )
}

/** The name of the bucket for messages; it has no credentials. */
export function storeName(store: StoreLocation): string {
  switch (store.type) {
    case 'directory':
      return `objectStore file:${store.root}`
    case 'memory':
      return `objectStore memory:${store.name}`
    case 'object':
      return 'the objectStore'
    default:
      return `objectStore ${SCHEMES[store.type]}${store.location.bucket}/${store.location.prefix}`
  }
}
