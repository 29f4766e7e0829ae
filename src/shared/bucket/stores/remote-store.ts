/** Makes the store of a bucket in a cloud. Its SDK is loaded at the first call. */
import type { ObjectStore } from '../object-store.ts'
import type { S3Location } from '../s3-options.ts'
import { connectAzure } from './cloud/azure-client.ts'
import { CloudObjectStore } from './cloud/cloud-object-store.ts'
import { connectGcs } from './cloud/gcs-client.ts'
import { STALL_MS } from './request-watch.ts'
import { providerAt } from './s3/credentials-channel.ts'
import { S3ObjectStore } from './s3/s3-object-store.ts'
import { type RemoteLocation, SCHEMES } from './store-location.ts'

/** @param stallMs how long a request to Google or Azure may go on without progress */
export function remoteStore(remote: RemoteLocation, stallMs: number = STALL_MS): ObjectStore {
  if (remote.type === 's3') return new S3ObjectStore(withProvider(remote.location))
  const { bucket, prefix } = remote.location
  const connect = () =>
    remote.type === 'gcs'
      ? connectGcs(bucket, remote.location.options, stallMs)
      : connectAzure(bucket, remote.location.options)
  return new CloudObjectStore({ scheme: SCHEMES[remote.type], bucket, prefix }, connect, stallMs)
}

function withProvider(location: S3Location): S3Location {
  const { options, credentialsAt } = location
  if (credentialsAt === undefined) return location
  return { ...location, options: { ...options, credentials: providerAt(credentialsAt) } }
}
