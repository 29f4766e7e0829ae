/** Each place from which a program can call a store. The tests of order run on all of them. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type AttachedMetastore, Metastore, type MetastoreOptions } from '../../src/index.ts'
import { engineOf } from '../../src/main/api/metastore.ts'
import { RaftNode } from '../../src/main/replication/raft-node.ts'
import { until } from '../support/until.ts'
import { TestCluster } from './cluster/test-cluster.ts'
import { openStore } from './threads/actor.ts'

export interface Caller {
  readonly name: string
  readonly store: Metastore | AttachedMetastore
  /** The store of the caller's node. */
  readonly owner: Metastore
  readonly dataDir: string
}

export const SETUPS = ['one node', 'a cluster', 'a cluster with leases'] as const
export type Setup = (typeof SETUPS)[number]
const ROLES = ['the leader', 'a follower', 'a slow follower', 'a node without a replica']
/** Long enough for a later write to reach the follower's replica. */
const SLOW_CONFIRMATION_MS = 15

/** A cluster of one shard that node 1 leads. A busy machine causes no election in it. */
export async function steadyCluster(
  size: number,
  readLeases: boolean,
  options: Partial<MetastoreOptions> = {},
): Promise<TestCluster> {
  const settings = { cluster: { readLeases, electionTimeoutMs: 5000, heartbeatIntervalMs: 200 } }
  const cluster = await TestCluster.start(
    size,
    { durability: 'os', ...options, shards: 1 },
    settings,
  )
  const nodes = [...cluster.nodes.values()]
  await until('all nodes know the leader', () => nodes.every(one => one.leaderOf(0)?.nodeId === 1))
  await until('three nodes vote', async () => {
    const { node } = engineOf(cluster.node(1)).clusterNode
    const { voters } = node.status(0).configuration
    return (
      voters.length === 3 &&
      voters.every(id => engineOf(cluster.node(id)).clusterShards[0].hasReplica())
    )
  })
  return cluster
}

/** Each confirmation of the node also waits for `held`. @returns a function that ends this */
export function holdConfirmations(store: Metastore, held: () => Promise<unknown>): () => void {
  const { node } = engineOf(store).clusterNode
  const late = new WeakMap<object, Promise<number>>()
  node.readIndex = shard => {
    const asked = RaftNode.prototype.readIndex.call(node, shard)
    const index = late.get(asked) ?? Promise.all([asked, held()]).then(([index]) => index)
    late.set(asked, index)
    return index
  }
  return () => void Reflect.deleteProperty(node, 'readIndex')
}

/** The main thread and an attachment of each node. Leases change only how the leader reads. */
export async function openCallers(
  setup: Setup,
  options: Partial<MetastoreOptions> = {},
): Promise<AsyncDisposable & { all: Caller[] }> {
  const roles = setup === 'a cluster' ? ROLES : ROLES.slice(0, 1)
  const opened = await (setup === 'one node'
    ? openStore(options)
    : steadyCluster(Math.max(3, roles.length), setup !== 'a cluster', options))
  const all: Caller[] = []
  for (const [i, name] of roles.entries()) {
    const [owner, dataDir] =
      opened instanceof TestCluster
        ? [opened.node(i + 1), opened.directoryOf(i + 1)]
        : [opened.store, opened.options.dataDir]
    if (name === 'a slow follower') holdConfirmations(owner, () => sleep(SLOW_CONFIRMATION_MS))
    const attached = await Metastore.attach(owner.share())
    all.push({ name, store: owner, owner, dataDir })
    all.push({ name: `a thread of ${name}`, store: attached, owner, dataDir })
  }
  return {
    all,
    async [Symbol.asyncDispose]() {
      await Promise.all(all.map(({ store, owner }) => store === owner || store.close()))
      await opened[Symbol.asyncDispose]()
    },
  }
}
