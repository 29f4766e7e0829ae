/**
 * Waymark as a fleet of brokers runs it: a stateless node in this process calls three members, each
 * a process, over loopback with TLS. The shards and sizes are the defaults.
 */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { allSettings } from '../../src/main/config/settings.ts'
import { WAYMARK } from '../harness/measure.ts'
import { Metastore } from '../harness/measured-store.ts'
import { sum } from '../harness/statistics.ts'
import type { Run } from '../harness/suite.ts'
import { BenchCluster } from '../store/cluster/bench-cluster.ts'
import { type LogStore, sharingCalls } from './log-store.ts'

/** A leader that waits for a core must keep its shards. */
const ELECTION_TIMEOUT_MS = 4000

export async function openStateless(run: Run): Promise<LogStore> {
  const { shards, memtableBytesMax } = allSettings({})
  const settings = { shards, memtableBytesMax, sharedObjects: true, overload: 'wait' } as const
  const network = { secret: randomUUID(), electionTimeoutMs: ELECTION_TIMEOUT_MS }
  const directory = join(run.directory, 'fleet')
  const cluster = await BenchCluster.start(run, directory, { ...settings, cluster: network })
  await cluster.askAll('awaitSharing', undefined)
  const store = await Metastore.open({
    ...settings,
    ...cluster.source,
    dataDir: join(directory, 'stateless'),
    stateless: { ...network, members: cluster.members },
  })
  return {
    name: WAYMARK,
    calls: sharingCalls(store),
    createPartitions: async () => {},
    settle: async () => void (await cluster.askAll('settle', undefined)),
    serverCpuUs: async () => sum(await cluster.askAll('cpuUs', undefined)),
    async [Symbol.asyncDispose]() {
      await store.close()
      await cluster[Symbol.asyncDispose]()
    },
  }
}
