/**
 * The soak's bucket. The brokers reach it through a proxy, which can fail. The server is MinIO,
 * because the tests' Ceph keeps its objects in memory, which would limit the rate.
 */
import { type _Object, paginateListObjectsV2, S3Client } from '@aws-sdk/client-s3'
import { FaultProxy } from '../../../../test/s3/fault-proxy.ts'
import { BUCKET, s3Options } from '../../../../test/s3/s3-server.ts'
import { startServer } from '../../../../test/s3/servers.ts'
import { MINUTES } from './plan.ts'

/** The time for the start, for late faults and for the last checks. */
const SPARE_MINUTES = 40

export interface Bucket extends AsyncDisposable {
  readonly proxy: FaultProxy
  /** Bypasses the proxy, and so also works in an outage. */
  listObjects(): Promise<_Object[]>
}

export async function openBucket(): Promise<Bucket> {
  const server = await startServer('minio', 60_000 * Math.ceil(MINUTES + SPARE_MINUTES))
  const proxy = await FaultProxy.listen(server.endpoint)
  const client = new S3Client({ ...s3Options(server.endpoint) })
  return {
    proxy,
    async listObjects() {
      const objects: _Object[] = []
      for await (const { Contents = [] } of paginateListObjectsV2({ client }, { Bucket: BUCKET })) {
        objects.push(...Contents)
      }
      return objects
    },
    async [Symbol.asyncDispose]() {
      client.destroy()
      await proxy.close()
      await server.close()
    },
  }
}
