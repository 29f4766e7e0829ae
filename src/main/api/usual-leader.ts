/** For the broker, which shows replicas to its clients; the package does not export this. */
import { initialConfiguration } from '../replication/placement.ts'
import { engineOf, type Metastore } from './metastore.ts'

/**
 * Tells the member that leads a shard while all are well. That depends on the list of members,
 * so all nodes name the same one, whichever of them are down.
 */
export function usualLeadersOf(store: Metastore): (shard: number) => number {
  const { options, clusterNode } = engineOf(store)
  const replicationFactor = options.cluster?.replicationFactor ?? 1
  return shard => {
    const ids = store.members().map(({ nodeId }) => nodeId)
    const { voters } = initialConfiguration(shard, ids, Math.min(replicationFactor, ids.length))
    return clusterNode.usualLeader(shard, voters) as number
  }
}
