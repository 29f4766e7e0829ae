/** The soak's bucket on the S3 server. The brokers reach it through a proxy, which can fail. */
import { type _Object, DeleteObjectsCommand, paginateListObjectsV2 } from '@aws-sdk/client-s3'
import { FaultProxy } from '../../../../test/s3/fault-proxy.ts'
import { BUCKET, makeBucket, serverEndpoint, withClient } from '../../../../test/s3/s3-server.ts'

const DELETED_AT_ONCE = 1000

/** Its end deletes all objects, because other tests need the server's memory. */
export async function openBucket(): Promise<AsyncDisposable & { proxy: FaultProxy }> {
  await makeBucket()
  const proxy = await FaultProxy.listen(serverEndpoint())
  return {
    proxy,
    async [Symbol.asyncDispose]() {
      await proxy.close()
      const keys = (await listObjects()).map(({ Key }) => ({ Key }))
      while (keys.length > 0) {
        const Delete = { Objects: keys.splice(0, DELETED_AT_ONCE) }
        await withClient(client =>
          client.send(new DeleteObjectsCommand({ Bucket: BUCKET, Delete })),
        )
      }
    },
  }
}

export function listObjects(): Promise<_Object[]> {
  return withClient(async client => {
    const objects: _Object[] = []
    for await (const { Contents = [] } of paginateListObjectsV2({ client }, { Bucket: BUCKET })) {
      objects.push(...Contents)
    }
    return objects
  })
}
