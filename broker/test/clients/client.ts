/** What the tests ask of every Kafka client, whatever its own API is like. */
import { join } from 'node:path'

export const ALL_CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
export type Codec = (typeof ALL_CODECS)[number]

/** What producers use by default. */
export const UNCOMPRESSED: readonly Codec[] = ['none']

export interface Message {
  readonly key: string | null
  readonly value: string | null
  readonly headers: Readonly<Record<string, string>>
}

export interface ReceivedMessage extends Message {
  readonly partition: number
  readonly offset: number
  /** Milliseconds since the epoch. */
  readonly timestamp: number
}

export interface ProduceOptions {
  /** The messages are sent once with each of them. Default: UNCOMPRESSED. */
  readonly codecs?: readonly Codec[]
  /** The producer is idempotent, and sends each message in a request of its own. */
  readonly isIdempotent?: boolean
}

/** Where a consumer begins in each partition. */
export type Start = 'beginning' | 'end' | { readonly offset: number } | { readonly time: number }

/** The address of the broker comes first in all calls. Topics have to exist. */
export interface Client {
  /** As in docs/broker/compatibility.md. */
  readonly name: string
  /** Absent: the client is installed. */
  readonly whyMissing?: string
  /** Those that the client has without further packages. */
  readonly codecs: readonly Codec[]
  readonly canBeIdempotent: boolean

  /** Resolves when the broker has acknowledged all messages. */
  produce(
    broker: string,
    topic: string,
    messages: readonly Message[],
    options?: ProduceOptions,
  ): Promise<void>

  /**
   * Reads all partitions of a topic until there are `count` messages, with read_committed if the
   * client has it.
   * @param onReady called when a consumer that begins at the end knows where that is
   */
  consume(
    broker: string,
    topic: string,
    count: number,
    start?: Start,
    onReady?: () => void,
  ): Promise<ReceivedMessage[]>

  /** The command of a process that joins a group. group-member.ts says what it prints. */
  memberCommand(broker: string, topic: string, group: string): readonly string[]

  /** Absent: the client has only the classic protocol for groups. */
  readonly consumerProtocol?: ConsumerProtocol

  /** 0: there is no such topic. */
  countPartitions(broker: string, topic: string): Promise<number>

  /** Absent: the client has no calls for administration. */
  readonly admin?: Admin

  /** Absent: the client has none. */
  readonly transactions?: Transactions
}

/** `init` makes the producer, and its text is the transactional id. The text of `send` is a value. */
export type Step = readonly [
  producer: string,
  action: 'init' | 'begin' | 'send' | 'commit' | 'abort',
  text?: string,
]

export interface Transactions {
  /** Takes one step after the other. @returns the first error as text; empty: there was none */
  transact(broker: string, topic: string, steps: readonly Step[]): Promise<string>
  /**
   * Reads the only message of `from`. One transaction writes it to `to`, and commits its offset for
   * a group that is named like `from`.
   * @param commits false: the transaction is aborted
   */
  copy(broker: string, from: string, to: string, commits: boolean): Promise<void>
}

/** The calls that differ for groups of KIP-848. */
export interface ConsumerProtocol extends Pick<Client, 'memberCommand'> {
  /** Absent: the client cannot describe such a group. */
  readonly describeGroup?: Admin['describeGroup']
}

export interface Admin {
  createTopic(
    broker: string,
    topic: string,
    partitions: number,
    configs?: Readonly<Record<string, string>>,
  ): Promise<void>
  /** @param partitions how many the topic has afterwards */
  enlargeTopic(broker: string, topic: string, partitions: number): Promise<void>
  deleteTopic(broker: string, topic: string): Promise<void>
  getConfig(broker: string, topic: string, name: string): Promise<string>
  setConfig(broker: string, topic: string, name: string, value: string): Promise<void>
  listGroups(broker: string): Promise<string[]>
  describeGroup(broker: string, group: string): Promise<GroupState>
  /** Absent: the client cannot do it. */
  deleteGroup?(broker: string, group: string): Promise<void>
}

export interface GroupState {
  /** In lower case. */
  readonly state: string
  readonly members: number
}

/** Settings of the members of groups, in milliseconds. */
export const GROUP_TIMES = { session: 3000, heartbeat: 200, rebalance: 10_000 } as const
/** Runs the members of both clients for Node. */
export const NODE_MEMBER: string = join(import.meta.dirname, 'node-member.js')
/** How long a broker may wait with an answer to Fetch when there is nothing new. */
export const FETCH_WAIT_MS = 50
