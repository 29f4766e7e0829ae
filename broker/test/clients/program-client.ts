/**
 * A client that is a program in another language. It reads calls from stdin, one in a line, as
 * JSON: `["delete_topic", "127.0.0.1:9092", "orders"]`. It answers each with a line of JSON, and
 * ends when one fails. With a call as its argument, it carries out only that one.
 */
import { CallPool } from './call-pool.ts'
import {
  type Admin,
  type Client,
  type Codec,
  type ConsumerProtocol,
  FETCH_WAIT_MS,
  GROUP_TIMES,
  type Transactions,
  UNCOMPRESSED,
} from './client.ts'

export interface Features {
  readonly codecs: readonly Codec[]
  readonly canBeIdempotent: boolean
  readonly canDeleteGroups: boolean
  /** Default: false. */
  readonly hasTransactions?: boolean
  /** Default: false. */
  readonly hasConsumerProtocol?: boolean
}

export function programClient(
  name: string,
  command: readonly string[],
  features: Features,
): Client {
  const pool = new CallPool(command)
  const admin: Admin = {
    createTopic: (broker, topic, partitions, configs = {}) =>
      pool.call(['create_topic', broker, topic, partitions, configs]),
    enlargeTopic: (...args) => pool.call(['enlarge_topic', ...args]),
    deleteTopic: (...args) => pool.call(['delete_topic', ...args]),
    getConfig: (...args) => pool.call(['get_config', ...args]),
    setConfig: (...args) => pool.call(['set_config', ...args]),
    listGroups: (...args) => pool.call(['list_groups', ...args]),
    describeGroup: (...args) => pool.call(['describe_group', ...args]),
  }
  if (features.canDeleteGroups) {
    admin.deleteGroup = (...args) => pool.call(['delete_group', ...args])
  }
  const transactions: Transactions = {
    transact: (...args) => pool.call(['transact', ...args]),
    copy: (...args) => pool.call(['copy', ...args]),
  }
  const consumerProtocol: ConsumerProtocol = {
    memberCommand: (...place) => {
      return [...command, JSON.stringify(['join_consumer_group', ...place, FETCH_WAIT_MS])]
    },
    describeGroup: (...args) => pool.call(['describe_consumer_group', ...args]),
  }
  return {
    name,
    codecs: features.codecs,
    canBeIdempotent: features.canBeIdempotent,
    admin,
    ...(features.hasTransactions && { transactions }),
    ...(features.hasConsumerProtocol && { consumerProtocol }),
    produce: (broker, topic, messages, { codecs = UNCOMPRESSED, isIdempotent = false } = {}) =>
      pool.call(['produce', broker, topic, messages, codecs, isIdempotent]),
    consume: (broker, topic, count, start = 'beginning', onReady) => {
      const place = typeof start === 'string' ? { offset: start } : start
      return pool.call(['consume', broker, topic, count, place, FETCH_WAIT_MS], onReady)
    },
    memberCommand: (...place) => {
      const { session, heartbeat } = GROUP_TIMES
      return [...command, JSON.stringify(['join', ...place, session, heartbeat, FETCH_WAIT_MS])]
    },
    countPartitions: (...args) => pool.call(['count_partitions', ...args]),
  }
}
