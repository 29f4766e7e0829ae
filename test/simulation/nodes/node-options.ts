/** The options of a simulated node, as a caller would give them. */
import assert from 'node:assert/strict'
import type { ClusterFile } from '../../../src/codec/bucket/cluster-file.ts'
import type { Logger } from '../../../src/main/base/logger.ts'
import type { Member } from '../../../src/main/net/options.ts'
import { type CheckedOptions, checkOptions } from '../../../src/main/options/options.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import type { NodeSettings } from './settings.ts'

/** Nothing is ever there: tables are read from the bucket. */
export const NO_DIRECTORY = '/nonexistent'

/** The id of the stateless node. The product would draw one that no seed decides. */
export const STATELESS_ID = 99

interface NodeOptions {
  readonly nodeId: number
  readonly settings: NodeSettings
  readonly cluster: ClusterFile
  readonly members: readonly Member[]
  readonly bucket: ObjectStore
  readonly logger: Logger
}

export function checkedOptions(options: NodeOptions): CheckedOptions {
  const { nodeId, settings, cluster, members, bucket, logger } = options
  const { electionTimeoutMs, heartbeatIntervalMs, memtableBytesMax, replicationFactor } = settings
  const { workers, readPath, durability, flushIntervalMs, tailIntervalMs, garbageDelayMs } =
    settings
  const { logBytesMax, blockCacheBytesMax, tableMemoryBytesMax } = settings
  const ofNode = nodeId % 2 === 1 ? 'partition' : 'shard'
  const network = { electionTimeoutMs, heartbeatIntervalMs, insecure: true, members: [...members] }
  const { readLeases } = settings
  const member = { ...network, nodeId, listen: addressOf(nodeId), readLeases, replicationFactor: 1 }
  const checked = checkOptions({
    writeOrder: settings.writeOrder === 'mixed' ? ofNode : settings.writeOrder,
    ...{ dataDir: NO_DIRECTORY, objectStore: bucket, logger, workers, readPath, durability },
    ...{ flushIntervalMs, tailIntervalMs, garbageDelayMs },
    ...{ logBytesMax, blockCacheBytesMax, tableMemoryBytesMax },
    ioThreads: { min: 1, max: 2 },
    clusterId: cluster.clusterId,
    shards: cluster.shards.length,
    ...(nodeId === STATELESS_ID ? { stateless: network } : { cluster: member }),
  })
  assert.ok(checked.cluster)
  // Memtables are smaller than callers may choose, and members may have been removed meanwhile.
  return {
    ...checked,
    memtableBytesMax,
    cluster: { ...checked.cluster, nodeId, replicationFactor },
  }
}

export function membersOf(nodeIds: readonly number[]): Member[] {
  return nodeIds.map(nodeId => ({ nodeId, ...addressOf(nodeId) }))
}

function addressOf(nodeId: number): { host: string; port: number } {
  return { host: `node-${nodeId}`, port: 4100 }
}
