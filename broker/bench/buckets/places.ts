/** The kinds of buckets that a benchmark can use. */
import { basename, join } from 'node:path'
import { MockS3 } from '../../../test/s3/mock-s3.ts'
import { startServer } from '../../../test/s3/servers.ts'
import type { Bucket } from './subject.ts'

export const BUCKETS = ['minio', 'seaweedfs', 'ceph', 'directory', 'mock'] as const

/** A kind of bucket, in which each subject gets a place of its own. */
export interface Place extends AsyncDisposable {
  bucketOf(directory: string): Bucket
}

export async function openPlace(name: (typeof BUCKETS)[number]): Promise<Place> {
  if (name === 'directory') {
    const bucketOf = (directory: string) => ({ objectStore: `file:${join(directory, 'bucket')}` })
    return { bucketOf, async [Symbol.asyncDispose]() {} }
  }
  const server = name === 'mock' ? await MockS3.listen() : await startServer(name)
  const options =
    server instanceof MockS3 ? { objectStore: 's3://bucket', s3: server.options } : server.options
  return {
    bucketOf: folder => ({ ...options, objectStore: `${options.objectStore}/${basename(folder)}` }),
    [Symbol.asyncDispose]: async () => void (await server.close()),
  }
}
