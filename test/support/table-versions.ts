import { tableKey } from '../../src/codec/bucket/bucket-layout.ts'
import type { MetastoreOptions } from '../../src/index.ts'
import { readCluster } from '../../src/main/bootstrap/read-cluster.ts'
import { withBucket } from '../../src/main/cli/connect.ts'
import { bucketOf } from '../../src/main/threads/io-pool.ts'
import { readCommitted } from '../../src/shared/bucket/bucket-reads.ts'

/** The checksum and the magic number follow the version. */
const VERSION_FROM_END = 20

/** The different versions of the tables in a cluster's newest manifests, ascending. */
export function tableVersionsOf(
  options: Pick<MetastoreOptions, 'objectStore'>,
  clusterId: string,
): Promise<number[]> {
  return withBucket(options, async io => {
    const versions = new Set<number>()
    for (const shard of (await readCluster(io, clusterId, 'clusterId')).shards) {
      const manifest = await readCommitted(bucketOf(io), shard, undefined)
      for (const table of manifest?.tables ?? []) {
        const bytes = Buffer.from((await io.run({ type: 'read', key: tableKey(table) })) ?? [])
        versions.add(bytes.readUInt32LE(bytes.length - VERSION_FROM_END))
      }
    }
    return [...versions].sort((a, b) => a - b)
  })
}
