/**
 * The workloads with 10 000 partitions: `wide`, `wide-killed` and `wide-idle`.
 *
 * `wide` is the p99 of the time until a turn of the producers has all its answers. `wide-killed` is
 * the longest such time when the controller of three brokers is killed. `wide-idle` is the CPU time
 * of a broker with the default upkeep, plus a thirtieth of what one with 30 times as much needs
 * more.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Answers } from '../../bench/answers.ts'
import { callInFlight } from '../../bench/in-flight.ts'
import { Latencies } from '../../bench/latencies.ts'
import type { Round } from '../../bench/measure.ts'
import { metadataOf, until, withClient } from '../test/support/wire-client.ts'
import { BrokerProcess, type BrokerSettings } from './broker-process.ts'
import { BROKERS, ProcessCluster } from './process-cluster.ts'
import { TURNS_PER_SECOND, WideProducers } from './wide-producers.ts'
import {
  countAll,
  createAll,
  deleteAll,
  metadataOfAll,
  placesOf,
  type Shape,
} from './wide-topics.ts'
import type { BenchContext, Variant } from './workloads.ts'

const NARROW: Shape = { topics: 1, partitions: 16 }
/** Upkeep runs so many times as often as by default. With more, a broker at the must would lag. */
const HASTE = 30
const UPKEEP_MS = 60_000 / HASTE

/** Clients fill batches of 16 KiB by default. Keys spread the messages, so each may be a batch. */
const FULL_BATCH = 16
const LONE_MESSAGE = 1

interface Load extends Shape {
  readonly batchMessages: number
}

function wideShapes({ isSmall }: BenchContext): Shape[] {
  if (isSmall) return [{ topics: 10, partitions: 10 }]
  return [
    { topics: 1, partitions: 10_000 },
    { topics: 1000, partitions: 10 },
  ]
}

function nameOf({ topics, partitions }: Shape): string {
  return `${topics} x ${partitions} partitions`
}

/** The turns of the producers in so many seconds. */
function turnsOf({ isSmall }: BenchContext, seconds: number): number {
  return isSmall ? 2 : seconds * TURNS_PER_SECOND
}

/**
 * A case for 16 partitions, and one for each wide shape, whose figure is compared with the first.
 * The last case is the worst that producers can do.
 */
function against16(
  context: BenchContext,
  { figure, fraction, must }: { figure: string; fraction: number; must: number },
  measure: (load: Load) => Promise<Round & { latencies: Latencies }>,
): Variant[] {
  let narrowMs = Number.NaN
  const shapes = wideShapes(context)
  const loads = [NARROW, ...shapes].map(shape => ({ ...shape, batchMessages: FULL_BATCH }))
  if (!context.isSmall) loads.push({ ...shapes[0], batchMessages: LONE_MESSAGE })
  return loads.map((load, i) => ({
    variant: `${nameOf(load)}${load.batchMessages === LONE_MESSAGE ? ', lone messages' : ''}, S3`,
    unit: 'messages',
    async run(): Promise<Round> {
      const round = await measure(load)
      const ms = round.latencies.percentilesUs([fraction])[0] / 1000
      if (i === 0) narrowMs = ms
      const ratio = { [`times that of 16 (must: at most ${must})`]: ms / narrowMs }
      return { ...round, details: { [`ms of ${figure}`]: ms, ...ratio, ...round.details } }
    },
  }))
}

/** Runs the producers for the warm-up and the measurement, and counts the messages afterwards. */
async function produce(
  address: string,
  { batchMessages }: Load,
  [warmUpTurns, turns]: readonly number[],
  meanwhile: () => Promise<void> = async () => {},
): Promise<Round & { latencies: Latencies }> {
  using producers = await WideProducers.connect(address)
  await producers.writeToAll()
  await producers.run(warmUpTurns, batchMessages)
  const [before, startedAt] = [producers.sent, performance.now()]
  const [latencies] = await Promise.all([producers.run(turns, batchMessages), meanwhile()])
  const elapsedMs = performance.now() - startedAt
  const answers = new Answers()
  answers.expect(await countAll(address), producers.sent)
  return { operations: producers.sent - before, elapsedMs, answers, latencies }
}

async function withBroker<T>(
  { directory, profiles }: BenchContext,
  settings: Omit<BrokerSettings, 'directory' | 'bucket'>,
  use: (broker: BrokerProcess) => Promise<T>,
): Promise<T> {
  const broker = await BrokerProcess.start(directory, { bucket: 'far', ...settings }, profiles)
  try {
    return await use(broker)
  } finally {
    await broker.close()
  }
}

async function timed(work: () => Promise<void>): Promise<number> {
  const startedAt = performance.now()
  await work()
  return performance.now() - startedAt
}

export function wide(context: BenchContext): Variant[] {
  return against16(context, { figure: 'p99', fraction: 0.99, must: 3 }, shape =>
    withBroker(context, {}, async broker => {
      const { address } = broker
      const createMs = await timed(() => createAll(address, shape))
      const round = await produce(address, shape, [turnsOf(context, 0.5), turnsOf(context, 3)])
      const deleteMs = await timed(() => deleteAll(address, shape))
      return { ...round, details: { 'ms to create': createMs, 'ms to delete': deleteMs } }
    }),
  )
}

/** The controller is killed, as in the workload `killed`. */
export function wideKilled(context: BenchContext): Variant[] {
  return against16(context, { figure: 'the longest wait', fraction: 1, must: 2 }, async shape => {
    const cluster = await ProcessCluster.start(context, 'far')
    try {
      await createAll(cluster.address, shape)
      await until('each broker leads a shard', async () => {
        const leaders = new Set((await placesOf(cluster.address)).map(({ leader }) => leader))
        return leaders.size === BROKERS && !leaders.has(undefined)
      })
      const { controllerId } = await metadataOf(cluster.address)
      const { address } = cluster.brokers[controllerId % BROKERS]
      return await produce(
        address,
        shape,
        [turnsOf(context, 1), turnsOf(context, 1.5)],
        async () => {
          await sleep(context.isSmall ? 0 : 500)
          await cluster.brokers[controllerId - 1].kill()
        },
      )
    } finally {
      await cluster.close()
    }
  })
}

/** Writes to each partition, lets upkeep catch up, and measures the share of a core after that. */
async function idleCores(
  { isSmall }: BenchContext,
  broker: BrokerProcess,
  shape: Shape,
): Promise<number> {
  await createAll(broker.address, shape)
  using producers = await WideProducers.connect(broker.address)
  await producers.writeToAll()
  await sleep(isSmall ? 0 : 3 * UPKEEP_MS)
  const [before, startedAt] = [await broker.status(), performance.now()]
  // Ten intervals have one pass of merge.
  await sleep(isSmall ? 100 : 10 * UPKEEP_MS)
  return ((await broker.status()).cpuMs - before.cpuMs) / (performance.now() - startedAt)
}

/** A broker with the default upkeep tells what is not upkeep's, and so does not grow with HASTE. */
export function wideIdle(context: BenchContext): Variant[] {
  return wideShapes(context).map(shape => ({
    variant: `Metadata for all, ${nameOf(shape)}`,
    unit: 'requests',
    run: () =>
      withBroker(context, {}, async usual => {
        const [rest, hasty] = await Promise.all([
          idleCores(context, usual, shape),
          withBroker(context, { upkeep: { intervalMs: UPKEEP_MS } }, broker =>
            idleCores(context, broker, shape),
          ),
        ])
        const [answers, latencies, operations] = [new Answers(), new Latencies(), 20]
        const elapsedMs = await withClient(usual.address, client =>
          callInFlight(operations, 1, latencies, async () => {
            const { topics } = await metadataOfAll(client)
            const count = topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
            answers.expect(count, shape.topics * shape.partitions)
          }),
        )
        const details = {
          'ms of Metadata (must: at most 50)': latencies.percentilesUs([0.5])[0] / 1000,
          '% of a core while idle (must: at most 3)':
            100 * (rest + Math.max(0, hasty - rest) / HASTE),
          [`with ${HASTE} times the upkeep`]: 100 * hasty,
        }
        return { operations, elapsedMs, answers, latencies, details }
      }),
  }))
}
