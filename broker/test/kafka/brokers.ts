/** The two brokers of the differential test: how they are set up, and how to wait for them. */
import { setImmediate } from 'node:timers/promises'
import type { BrokerOptions } from '../../src/index.ts'
import { APIS, type ApiName } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { type Request, Wire } from './wire.ts'

/** A topic and a group of this name serve only for waiting. */
export const BARRIER = 'barrier'
export const SESSION_MS = { min: 100, max: 1_800_000 } as const
const DAY_MS = 86_400_000

export const BROKER_OPTIONS: BrokerOptions = {
  groupSessionMs: SESSION_MS,
  // The broker compacts nothing by itself while the test runs.
  upkeep: { intervalMs: 3_600_000 },
}

export const KAFKA_PROPERTIES = {
  'group.min.session.timeout.ms': SESSION_MS.min,
  'group.initial.rebalance.delay.ms': 0,
  // With one of each, Kafka works on requests in their order: catchUp() relies on it.
  'num.network.threads': 1,
  'num.io.threads': 1,
  'offsets.topic.num.partitions': 1,
  // Kafka deletes nothing by itself while the test runs.
  'log.initial.task.delay.ms': DAY_MS,
  'offsets.retention.check.interval.ms': DAY_MS,
  // These only save time.
  'transaction.state.log.num.partitions': 1,
  'controller.quorum.append.linger.ms': 0,
  'group.coordinator.append.linger.ms': 0,
}

/** Kafka names these older versions in ApiVersions, and does not serve them. */
const SERVED_FROM: Partial<Record<ApiName, number>> = { Produce: 3 }

const COMMIT: Request<'OffsetCommit'> = {
  groupId: BARRIER,
  topics: [{ name: BARRIER, partitions: [{}] }],
}

export class Side extends Wire {
  /** The leader epoch of a new partition. */
  firstEpoch = -1
  #mark = Date.now()

  /** Resolves when the broker serves groups and producers: Kafka prepares that at first use. */
  static async open(address: string): Promise<Side> {
    const side = new Side(address)
    await side.until('Metadata', 9, { topics: [{ name: BARRIER }] }, ({ topics: [topic] }) => {
      side.firstEpoch = topic.partitions[0]?.leaderEpoch ?? -1
      return side.firstEpoch >= 0
    })
    const isDone = ({ errorCode }: { errorCode: number }): boolean => errorCode === ERROR.NONE
    await side.until('FindCoordinator', 3, { key: BARRIER }, isDone)
    await side.until('OffsetCommit', 8, COMMIT, ({ topics }) => isDone(topics[0].partitions[0]))
    await side.until('InitProducerId', 4, {}, isDone)
    return side
  }

  /** The versions of each API that both this broker and ours serve. */
  async commonVersions(): Promise<Map<ApiName, number[]>> {
    const { apiKeys } = await this.ask('ApiVersions', 0, {})
    const entries = (Object.keys(APIS) as ApiName[]).map(api => {
      const { api: key, versions } = APIS[api].request
      const offered = apiKeys.find(({ apiKey }) => apiKey === key)
      const from = Math.max(versions[0], offered?.minVersion ?? 0, SERVED_FROM[api] ?? 0)
      const to = Math.min(versions[1], offered?.maxVersion ?? -1)
      return [api, Array.from({ length: to - from + 1 }, (_, i) => from + i)] as const
    })
    return new Map(entries)
  }

  /**
   * Resolves when the broker has worked on all that was sent, and the answers that are due have
   * come. After the first ping it has read the requests; the commit follows their writes; and the
   * second ping follows their answers.
   */
  async catchUp(): Promise<void> {
    await this.ask('ApiVersions', 0, {})
    await this.ask('OffsetCommit', 8, COMMIT)
    await this.ask('ApiVersions', 0, {})
    await setImmediate()
  }

  /**
   * Resolves when Kafka's broker obeys all that its controller has answered. It shows a change
   * before it has carried it out, and carries out one after the other: so two more are waited for.
   */
  async awaitMetadata(): Promise<void> {
    const resource = { resourceType: 2, resourceName: BARRIER }
    const name = 'retention.bytes'
    for (const value of [String(++this.#mark), String(++this.#mark)]) {
      const configs = [{ name, value }]
      await this.ask('AlterConfigs', 2, { resources: [{ ...resource, configs }] })
      const wanted = { resources: [{ ...resource, configurationKeys: [name] }] }
      await this.until('DescribeConfigs', 4, wanted, ({ results }) => {
        return results[0].configs[0]?.value === value
      })
    }
    // The coordinator deletes the offsets of deleted topics afterwards.
    await this.catchUp()
  }
}

export interface Brokers {
  readonly kafka: Side
  readonly ours: Side
  readonly versions: ReadonlyMap<ApiName, readonly number[]>
}

export async function openBrokers(kafkaAddress: string, ourAddress: string): Promise<Brokers> {
  const [kafka, ours] = await Promise.all([Side.open(kafkaAddress), Side.open(ourAddress)])
  return { kafka, ours, versions: await kafka.commonVersions() }
}
