/** The topics of a history of transactions, and a read_committed client of each. */
import { setTimeout as sleep } from 'node:timers/promises'
import { now } from './events.ts'
import { PATIENCE_MS } from './patience.ts'
import { AGAIN_MS, eventually, TopicClient } from './topic-client.ts'
import type { TransactionEvent } from './transaction-events.ts'
import { readLogs, readSteadyLogs } from './wire-clients.ts'

/** Each of three shards gets one partition of a topic. */
export const TRANSACTION_PARTITIONS = 3

interface TransactionTopics {
  /** Loops read it, so it keeps all its records. */
  readonly input: string
  /** The topics that loops write to. They may be compacted. */
  readonly outputs: readonly string[]
}

export interface TransactionHistory extends TransactionTopics {
  /** The output that the log acknowledges. */
  readonly logAcknowledged: string
  /** The groups of the loops. */
  readonly groups: readonly string[]
  readonly events: readonly TransactionEvent[]
}

export class TransactionClients implements Disposable {
  readonly input: TopicClient
  readonly outputs: readonly TopicClient[]
  readonly all: readonly TopicClient[]

  constructor(addresses: readonly string[], topics: TransactionTopics, timeoutMs?: number) {
    this.all = [topics.input, ...topics.outputs].map(topic => {
      const client = new TopicClient(addresses, topic, TRANSACTION_PARTITIONS, timeoutMs)
      client.isolation = 'committed'
      return client
    })
    this.input = this.all[0]
    this.outputs = this.all.slice(1)
  }

  /**
   * Waits for the end of all transactions, and reads all topics and offsets. No producer may work.
   * @param groups those of the loops
   * @param patienceMs a read that is stuck so long gives up
   * @param deadlineMs all transactions must end within this time
   */
  async readLast(
    groups: readonly string[],
    patienceMs = PATIENCE_MS,
    deadlineMs = patienceMs,
  ): Promise<TransactionEvent[]> {
    const [start, partitions] = [now(), [...new Array(TRANSACTION_PARTITIONS).keys()]]
    /** Gives up with the last result. */
    const insist = async <T>(ask: () => Promise<T>, isGood: (one: T) => boolean): Promise<T> => {
      for (; ; await sleep(AGAIN_MS)) {
        const result = await ask()
        if (isGood(result) || now() > start + deadlineMs) return result
      }
    }
    const lastStable = async (
      client: TopicClient,
      partition: number,
    ): Promise<TransactionEvent> => {
      const { topic } = client
      const fetch = () =>
        eventually(`a fetch of ${topic}`, async () => {
          const answer = await client.fetch(partition, (await client.endOf(partition)) ?? 0)
          return answer?.errorCode === 0 && answer
        })
      const found = await insist(fetch, one => one.lastStableOffset === one.highWatermark)
      const { lastStableOffset: offset, highWatermark } = found
      return { type: 'lastStable', topic, partition, offset, highWatermark, start, end: now() }
    }
    const lastOffset = async (group: string, partition: number): Promise<TransactionEvent> => {
      const { input } = this
      const fetch = () => input.committed(group, partition)
      const offset = await insist(fetch, one => one !== undefined)
      return { type: 'lastOffset', group, topic: input.topic, partition, offset, start, end: now() }
    }
    const lastLogs = async (client: TopicClient): Promise<TransactionEvent[]> => {
      const logs = await (client === this.input ? readLogs : readSteadyLogs)(client, patienceMs)
      return logs.map(log => ({ ...log, topic: client.topic }))
    }
    const states = await Promise.all([
      ...this.all.flatMap(client => partitions.map(partition => lastStable(client, partition))),
      ...groups.flatMap(group => partitions.map(partition => lastOffset(group, partition))),
    ])
    return [...states, ...(await Promise.all(this.all.map(lastLogs))).flat()]
  }

  [Symbol.dispose](): void {
    for (const client of this.all) client[Symbol.dispose]()
  }
}
