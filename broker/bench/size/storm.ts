/**
 * The workload `storm`: clients connect over TLS at the same moment to the first of three brokers,
 * and each asks for its versions. A stall is the CPU time of that broker's main thread between two
 * ticks of a timer, so other load on the machine does not lengthen it.
 */
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import type { Case, Round } from '../../../bench/harness/measure.ts'
import type { Run } from '../../../bench/harness/suite.ts'
import { atMost } from '../../../bench/harness/targets.ts'
import { freePorts } from '../../src/network/free-ports.ts'
import { makeCertificates } from '../../test/logins/openssl.ts'
import { WireClient } from '../../test/support/wire-client.ts'
import { BROKERS, createSpreadTopic, ProcessCluster } from '../brokers/process-cluster.ts'

const FAILED = 'clients that failed'
const ELECTIONS = 'elections'
const STALL_MS = 'longest stall, ms'
const BURST_MS = "the burst's CPU ms"
const STALL_SHARE = "the stall's share"

export function storms(run: Run): Case[] {
  return (run.isSmall ? [20] : [400, 2000]).map(clients => ({
    workload: 'storm',
    variant: `${clients} clients`,
    unit: 'connections',
    targets: [atMost(FAILED, 0), atMost(ELECTIONS, 0), atMost(STALL_SHARE, 0.1)],
    run: () => round(run, clients),
  }))
}

async function round(run: Run, count: number): Promise<Round> {
  const { caFile, broker: tls } = makeCertificates(await mkdtemp(join(run.directory, 'tls-')))
  const ports = await freePorts(BROKERS)
  await using cluster = await ProcessCluster.start(run, 'directory', i => {
    return { listeners: [{}, { port: ports[i], tls }] }
  })
  await createSpreadTopic(cluster.address, 'spread', 4 * BROKERS)
  const [broker] = cluster.brokers
  const login = { caFile }
  const connect = async (): Promise<WireClient> => {
    const client = await WireClient.connect(`127.0.0.1:${ports[0]}`, login)
    await client.call('ApiVersions', 0, { clientSoftwareName: '', clientSoftwareVersion: '' })
    return client
  }
  ;(await connect()).close()

  const before = await broker.watchStalls()
  const startedAt = performance.now()
  const outcomes = await Promise.allSettled(Array.from({ length: count }, connect))
  const elapsedMs = performance.now() - startedAt
  const after = await broker.status()
  const clients = outcomes.flatMap(outcome =>
    outcome.status === 'fulfilled' ? [outcome.value] : [],
  )
  for (const client of clients) client.close()
  const burstMs = (after.mainCpuMs ?? 0) - (before.mainCpuMs ?? 0)
  const { longestStallMs = 0 } = after
  const details = {
    [FAILED]: count - clients.length,
    [ELECTIONS]: (after.terms ?? 0) - (before.terms ?? 0),
    [STALL_MS]: longestStallMs,
    [BURST_MS]: burstMs,
    [STALL_SHARE]: longestStallMs / Math.max(1, burstMs),
  }
  return { operations: count, elapsedMs, details }
}
