/** The two brokers of the differential test: how they are set up, and how to wait for them. */
import { setImmediate } from 'node:timers/promises'
import type { Broker, BrokerOptions } from '../../src/index.ts'
import { APIS, type ApiName } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { type Request, Wire } from './wire.ts'

/** A topic, a group and a transactional id of this name serve only for waiting. */
export const BARRIER = 'barrier'
export const SESSION_MS = { min: 100, max: 1_800_000 } as const
export const HEARTBEAT_MS = 5000
/** Both brokers know this user from their start. A client without a login is a super user. */
export const ALICE = { name: 'alice', password: 'a-configured-password' }
const SUPER_USER = 'User:ANONYMOUS'
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const
const DAY_MS = 86_400_000

export const BROKER_OPTIONS: BrokerOptions = {
  listeners: [{}, { sasl: MECHANISMS }],
  users: { [ALICE.name]: ALICE.password },
  acls: { superUsers: [SUPER_USER] },
  groupSessionMs: SESSION_MS,
  consumerHeartbeatMs: HEARTBEAT_MS,
  consumerSessionMs: SESSION_MS.max,
  // The broker compacts nothing by itself while the test runs.
  upkeep: { intervalMs: 3_600_000 },
}

const LOGIN_MODULES = MECHANISMS.map(mechanism => {
  const module =
    mechanism === 'PLAIN'
      ? `plain.PlainLoginModule required user_${ALICE.name}="${ALICE.password}"`
      : 'scram.ScramLoginModule required'
  const name = `listener.name.sasl_plaintext.${mechanism.toLowerCase()}.sasl.jaas.config`
  return [name, `org.apache.kafka.common.security.${module};`] as const
})

export const KAFKA_PROPERTIES = {
  'sasl.enabled.mechanisms': MECHANISMS.join(),
  ...Object.fromEntries(LOGIN_MODULES),
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': SUPER_USER,
  'group.consumer.heartbeat.interval.ms': HEARTBEAT_MS,
  'group.consumer.session.timeout.ms': SESSION_MS.max,
  'group.consumer.max.session.timeout.ms': SESSION_MS.max,
  // Kafka assigns partitions within the heartbeat that calls for it, and not some time later.
  'group.consumer.assignment.interval.ms': 0,
  'group.consumer.assignor.offload.enable': false,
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

/** The listener without logins, and the one with them. */
export type Addresses = Readonly<Record<'open' | 'login', string>>

export class Side extends Wire {
  readonly addresses: Addresses
  /** The leader epoch of a new partition. */
  firstEpoch = -1
  #mark = Date.now()

  private constructor(addresses: Addresses) {
    super(addresses.open)
    this.addresses = addresses
  }

  /** Resolves when the broker serves groups and producers: Kafka prepares that at first use. */
  static async open(addresses: Addresses): Promise<Side> {
    const side = new Side(addresses)
    await side.until('Metadata', 9, { topics: [{ name: BARRIER }] }, ({ topics: [topic] }) => {
      side.firstEpoch = topic.partitions[0]?.leaderEpoch ?? -1
      return side.firstEpoch >= 0
    })
    const isDone = ({ errorCode }: { errorCode: number }): boolean => errorCode === ERROR.NONE
    await side.until('FindCoordinator', 3, { key: BARRIER }, isDone)
    await side.until('OffsetCommit', 8, COMMIT, ({ topics }) => isDone(topics[0].partitions[0]))
    await side.until('InitProducerId', 4, {}, isDone)
    await side.until('FindCoordinator', 3, { key: BARRIER, keyType: 1 }, isDone)
    const transactional = { transactionalId: BARRIER, transactionTimeoutMs: 1000 }
    await side.until('InitProducerId', 4, transactional, isDone)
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

  /** Resolves when a transaction that is decided has its markers: Kafka answers before that. */
  async awaitMarkers(transactionalId: string): Promise<void> {
    await this.until('DescribeTransactions', 0, { transactionalIds: [transactionalId] }, answer => {
      return !answer.transactionStates[0].transactionState.startsWith('Prepare')
    })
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

export async function openBrokers(ofKafka: Addresses, broker: Broker): Promise<Brokers> {
  const own = { open: broker.address, login: broker.addressOf('SASL_PLAINTEXT') }
  const [kafka, ours] = await Promise.all([Side.open(ofKafka), Side.open(own)])
  return { kafka, ours, versions: await kafka.commonVersions() }
}
