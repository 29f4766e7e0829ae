/**
 * The workloads with 10 000 partitions: `wide`, `wide-killed` and `wide-idle`.
 *
 * `wide` is the p99 of the time until a turn of the producers has all its answers. `wide-killed` is
 * the longest such time when the controller of three brokers is killed. `wide-idle` is the CPU time
 * of a broker with the default upkeep, plus a thirtieth of what one with 30 times as much needs
 * more.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Answers } from '../../../bench/harness/answers.ts'
import { type Calls, callInFlight } from '../../../bench/harness/in-flight.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { median, msOf, percentile, sum } from '../../../bench/harness/statistics.ts'
import { atMost, BASELINE } from '../../../bench/harness/targets.ts'
import { metadataOf, withClient } from '../../test/support/wire-client.ts'
import { BrokerProcess } from '../brokers/broker-process.ts'
import { BROKERS, ProcessCluster, untilLedAsPreferred } from '../brokers/process-cluster.ts'
import { TURNS_PER_SECOND, WideProducers } from '../clients/wide-producers.ts'
import {
  countAll,
  createAll,
  deleteAll,
  metadataOfAll,
  namesOf,
  type Shape,
} from '../clients/wide-topics.ts'
import type { BenchContext, Variant } from '../context.ts'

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
  measure: (load: Load, answers: Answers) => Promise<Calls & Round>,
): Variant[] {
  const detail = `ms of ${figure}`
  const shapes = wideShapes(context)
  const loads = [NARROW, ...shapes].map(shape => ({ ...shape, batchMessages: FULL_BATCH }))
  if (!context.isSmall) loads.push({ ...shapes[0], batchMessages: LONE_MESSAGE })
  return loads.map((load, i) => ({
    variant: `${nameOf(load)}${load.batchMessages === LONE_MESSAGE ? ', lone messages' : ''}, S3`,
    unit: 'messages',
    isBaseline: i === 0,
    targets: i === 0 ? undefined : [{ ...atMost(detail, must), beside: BASELINE }],
    async run(answers): Promise<Round> {
      const round = await measure(load, answers)
      const ms = percentile(round.latenciesMs, fraction)
      return { ...round, details: { [detail]: ms, ...round.details } }
    },
  }))
}

/** Runs the producers for the warm-up and the measurement, and counts the messages afterwards. */
async function produce(
  address: string,
  { batchMessages }: Load,
  [warmUpTurns, turns]: readonly number[],
  answers: Answers,
  meanwhile: () => Promise<void> = async () => {},
): Promise<Calls> {
  using producers = await WideProducers.connect(address)
  await producers.writeToAll()
  await producers.run(warmUpTurns, batchMessages)
  const before = producers.sent
  const [calls] = await Promise.all([producers.run(turns, batchMessages), meanwhile()])
  answers.expect(await countAll(address), producers.sent)
  return { ...calls, operations: producers.sent - before }
}

export function wide(context: BenchContext): Variant[] {
  return against16(context, { figure: 'p99', fraction: 0.99, must: 3 }, async (shape, answers) => {
    await using broker = await BrokerProcess.start(context, { bucket: 'far' })
    const { address } = broker
    const createMs = await msOf(() => createAll(address, shape))
    const turns = [turnsOf(context, 0.5), turnsOf(context, 3)]
    const round = await produce(address, shape, turns, answers)
    const deleteMs = await msOf(() => deleteAll(address, shape))
    return { ...round, details: { 'ms to create': createMs, 'ms to delete': deleteMs } }
  })
}

/** The controller is killed, as in the workload `killed`. */
export function wideKilled(context: BenchContext): Variant[] {
  const judged = { figure: 'the longest wait', fraction: 1, must: 2 }
  return against16(context, judged, async (shape, answers) => {
    await using cluster = await ProcessCluster.start(context, 'far')
    await createAll(cluster.address, shape)
    await untilLedAsPreferred(cluster.address, namesOf(shape))
    const { controllerId } = await metadataOf(cluster.address)
    const { address } = cluster.brokers[controllerId % BROKERS]
    const turns = [turnsOf(context, 1), turnsOf(context, 1.5)]
    return await produce(address, shape, turns, answers, async () => {
      await sleep(context.isSmall ? 0 : 500)
      await cluster.brokers[controllerId - 1].kill()
    })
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
    targets: [atMost('ms of Metadata', 50), atMost('% of a core while idle', 3)],
    async run(answers) {
      await using usual = await BrokerProcess.start(context, { bucket: 'far' })
      const upkeep = { intervalMs: UPKEEP_MS }
      await using hasty = await BrokerProcess.start(context, { bucket: 'far', upkeep })
      const [rest, busy] = await Promise.all(
        [usual, hasty].map(one => idleCores(context, one, shape)),
      )
      await hasty.close()
      const round = await withClient(usual.address, client =>
        callInFlight(20, 1, async () => {
          const { topics } = await metadataOfAll(client)
          const count = sum(topics.map(({ partitions }) => partitions.length))
          answers.expect(count, shape.topics * shape.partitions)
        }),
      )
      const details = {
        'ms of Metadata': median(round.latenciesMs),
        '% of a core while idle': 100 * (rest + Math.max(0, busy - rest) / HASTE),
        [`with ${HASTE} times the upkeep`]: 100 * busy,
      }
      return { ...round, details }
    },
  }))
}
