/**
 * The suite `bytes`: the CPU time of a MB that LeaderlessLog produces, follows and merges over TLS,
 * beside its floor. The floor is Node's HTTPS client alone, with requests of the same sizes.
 */
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { BUILDS_FLAG, casesOfBuilds } from '../../../bench/harness/build.ts'
import { Child } from '../../../bench/harness/child.ts'
import { amount, list } from '../../../bench/harness/flags.ts'
import type { Case } from '../../../bench/harness/measure.ts'
import { defineSuite, type Run } from '../../../bench/harness/suite.ts'
import { startTlsGateway } from '../../../test/s3/tls-gateway.ts'
import { BUCKETS, openPlace } from '../buckets/places.ts'
import { type Costs, PHASES, type Phase, type Settings } from './costs.ts'

const SERVERS = BUCKETS.filter(name => name !== 'directory')
const LOG = new URL('./run-log.js', import.meta.url)
const FLOOR = new URL('./run-floor.js', import.meta.url)

export const suite = defineSuite({
  workloads: {
    produce: 'Produce, per second of CPU time',
    follow: "Fetch another broker's new records, per second of CPU time",
    merge: 'Merge the uploads, per second of CPU time',
    sum: 'All three, per second of CPU time',
  },
  rounds: 3,
  flags: {
    buckets: { ...list(`of ${SERVERS.join(', ')}`, ['minio'], SERVERS), small: ['mock'] as const },
    megabytes: amount('a second, in the whole cluster', 100, 1),
    uploads: amount('in a round', 40, 3),
    builds: BUILDS_FLAG,
  },
  notes: `The load is that of one of six brokers, with 1000 partitions and eight shards on three members.
A gateway in another process ends TLS. One round before the others warms up and fills the caches.`,

  async run(run, { buckets, megabytes, uploads, builds, rounds }) {
    for (const name of buckets) {
      await using place = await openPlace(name)
      const { s3 } = place.bucketOf(run.directory)
      await using gateway = await startTlsGateway(s3?.endpoint as string)
      const children: Child[] = []
      const start = async (program: URL, checkout?: string): Promise<Child> => {
        const directory = await mkdtemp(join(run.directory, 'subject-'))
        const bucket = { ...place.bucketOf(directory), s3: { ...s3, ...gateway.options } }
        const load = { megabytes, uploads, isPaced: !run.isSmall }
        const child = new Child(program, {
          checkout,
          directory,
          bucket,
          ...load,
        } satisfies Settings)
        children.push(child)
        await child.answer()
        return child
      }
      const played: Costs[][] = []
      try {
        const logs: Child[] = []
        for (const { checkout } of builds) logs.push(await start(LOG, checkout))
        const floor = await start(FLOOR)
        for (let round = 0; round <= rounds; round++) played.push(await play(logs, floor))
      } finally {
        await Promise.all(children.map(child => child.kill()))
      }
      await report(run, `${name}, ${megabytes} MB/s`, builds, played.slice(1))
    }
  },
})

/** @returns the costs of each build, and then those of the last build's floor */
async function play(logs: readonly Child[], floor: Child): Promise<Costs[]> {
  const costs: Costs[] = []
  for (const log of logs) costs.push(await log.ask('play'))
  return [...costs, await floor.ask(costs[costs.length - 1])]
}

async function report(
  run: Run,
  variant: string,
  builds: Parameters<typeof casesOfBuilds>[0],
  rounds: readonly Costs[][],
): Promise<void> {
  for (const workload of [...PHASES, 'sum'] as const) {
    if (!run.wants(workload)) continue
    const phases: readonly Phase[] = workload === 'sum' ? PHASES : [workload]
    const caseOf = (at: number): Case => ({
      ...{ workload, variant, unit: 'MB' },
      run(_, round) {
        const [costs, floor] = [at, builds.length].map(i => rounds[round][i])
        const sum = (of: Costs, count: (cost: Costs[Phase]) => number): number =>
          phases.reduce((total, phase) => total + count(of[phase]), 0)
        const elapsedMs = sum(costs, ({ cpuMs }) => cpuMs)
        const details = {
          'ms a MB': elapsedMs / costs.megabytes,
          'times the floor': elapsedMs / sum(floor, ({ cpuMs }) => cpuMs),
          GETs: sum(costs, ({ gets }) => gets.length),
          PUTs: sum(costs, ({ puts }) => puts.length),
        }
        return { operations: costs.megabytes, elapsedMs, details }
      },
    })
    const floor = { ...caseOf(builds.length), store: 'bare HTTPS' }
    await run.measure(...casesOfBuilds(builds, (_, at) => [caseOf(at)]), floor)
  }
}
