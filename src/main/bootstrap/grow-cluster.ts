/**
 * Turns a cluster of one into the first member of several, under the same id: cluster.json gets
 * `founders: [1]`. The node stays the only voter until the others are connected (cluster-node.ts).
 *
 * Invariants
 *  1. The node holds its claim before it writes, so no older copy of dataDir changes the cluster.
 *  2. The bucket is written first, and dataDir second. After a crash between them, the next opening
 *     with the option `cluster` writes the rest.
 *  3. From the first write on, no release opens dataDir as a cluster of one.
 *  4. While the node is the only voter, expectSamePast() checks it as a cluster of one.
 */
import { once } from 'node:events'
import { createServer } from 'node:net'
import { clusterKey } from '../../codec/bucket/bucket-layout.ts'
import { CLUSTER_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import { type ClusterFile, decodeCluster, encodeCluster } from '../../codec/bucket/cluster-file.ts'
import { conflict, invalidRequest } from '../../codec/errors.ts'
import { SOLO_NODE_ID } from '../../codec/files/node-file.ts'
import { readObject } from '../../shared/bucket/bucket-reads.ts'
import { askMembers } from '../net/ask-members.ts'
import type { CheckedCluster } from '../options/cluster-options.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'
import { writeClusterFile } from './data-dir.ts'

/** The file that a cluster of one has after it has grown. Any other cluster keeps its own. */
export function withFounders(cluster: ClusterFile): ClusterFile {
  return { ...cluster, founders: cluster.founders ?? [SOLO_NODE_ID] }
}

/** @throws INVALID_REQUEST unless the options make the node of a cluster of one the first member */
export function expectFirstMember({ nodeId, members }: CheckedCluster, dataDir: string): void {
  const alone = `dataDir ${dataDir} belongs to a cluster of one`
  if (nodeId !== SOLO_NODE_ID) {
    throw invalidRequest(
      `cluster.nodeId: ${alone}, not to node ${nodeId}. Such a cluster grows as node ` +
        `${SOLO_NODE_ID}, and each other member needs an empty dataDir`,
    )
  }
  if (!members.some(member => member.nodeId === nodeId)) {
    throw invalidRequest(
      `cluster.members must name node ${nodeId}: ${alone}, which can grow, but not join another`,
    )
  }
}

/**
 * Growth cannot be undone, so it first looks for mistakes that would show only afterwards.
 * @throws CONFLICT when another member has a cluster already; the error of `cluster.listen`
 */
export async function expectRoomToGrow(
  io: IoRunner,
  { clusterId }: ClusterFile,
  { nodeId, listen, members, secret, tls, electionTimeoutMs }: CheckedCluster,
): Promise<void> {
  const found = await readObject(bucketOf(io), CLUSTER_OBJECT, clusterKey(clusterId))
  // The claim refuses a wrong bucket. Once the bucket has founders, the others may have joined.
  if (found === null || found.founders !== undefined) return
  const server = createServer(socket => socket.destroy()).listen(listen.port, listen.host)
  await once(server, 'listening')
  await once(server.close(), 'close')
  const others = new Map(members.map(({ nodeId, host, port }) => [nodeId, { host, port }]))
  others.delete(nodeId)
  const answer = await askMembers({ clusterId, secret, tls, electionTimeoutMs }, nodeId, others)
  if (answer === undefined) return
  throw conflict(
    `cluster ${clusterId} cannot grow, because one of cluster.members runs with data of its own: ` +
      `${answer}. Each other member needs an empty dataDir, and clusterId ${clusterId}`,
  )
}

/**
 * Writes the founders wherever they are missing. The caller holds the node's claim.
 * @param cluster the file for dataDir
 * @param inBucket the bucket's file, which may name a newer data format
 * @throws CONFLICT when the bucket's file was changed in another way meanwhile
 */
export async function growCluster(
  io: IoRunner,
  dataDir: string,
  cluster: ClusterFile,
  inBucket: Uint8Array,
): Promise<void> {
  const key = clusterKey(cluster.clusterId)
  const found = decodeCluster(inBucket, key)
  if (found.founders === undefined) {
    const bytes = encodeCluster(withFounders(found))
    if ((await io.run({ type: 'replace', key, from: inBucket, bytes })) === 'changed') {
      throw conflict(`${key} was changed while dataDir ${dataDir} was being opened; open it again`)
    }
  }
  await writeClusterFile(dataDir, cluster)
}
