/** The steps of a consume-transform-produce loop, for clients that send the requests themselves. */
import { ERROR } from '../../src/protocol/errors.ts'
import { now, type OnEvent, type ReadRecord } from './events.ts'
import type { TopicClient } from './topic-client.ts'
import type { OnTransactionEvent, PlaceOffset } from './transaction-events.ts'
import type { TransactionClients } from './transaction-topics.ts'
import type { Membership, Transactor } from './transactor.ts'
import { recordsFrom, WireConsumer } from './wire-clients.ts'

export const SESSION_MS = 6_000
/** Shorter than a TopicClient waits for an answer. */
const REBALANCE_MS = 8_000
/** Makes the keys of outputs unique, so that compaction hides no second output. */
let outputs = 0

/** A consumer of one topic that commits no offsets. */
export function consumerOf(
  client: TopicClient,
  onEvent: OnTransactionEvent,
  group: string,
): WireConsumer {
  const tell: OnEvent = event => {
    if (event.type === 'poll') onEvent({ ...event, topic: client.topic })
  }
  return new WireConsumer(client, tell, group)
}

export class WireLoop {
  readonly group: string
  readonly #clients: TransactionClients
  readonly #onEvent: OnTransactionEvent

  constructor(clients: TransactionClients, onEvent: OnTransactionEvent, group: string) {
    this.group = group
    this.#clients = clients
    this.#onEvent = onEvent
  }

  /**
   * Reads from the group's stable offsets on, and writes an output for each input to each topic.
   * @returns the offsets that the transaction must commit; none: it has not begun
   */
  async transform(transactor: Transactor, partitions: readonly number[]): Promise<PlaceOffset[]> {
    const { input, outputs: targets } = this.#clients
    const offsets = await Promise.all(
      partitions.map(async (partition): Promise<PlaceOffset[]> => {
        const records = await this.#read(partition)
        const last = records.at(-1)
        if (last === undefined) return []
        transactor.hasRead(records)
        const keys = () => records.map(() => ({ key: `output ${++outputs}`, isTombstone: false }))
        await Promise.all(targets.map(target => transactor.write(target, partition, keys())))
        return [{ topic: input.topic, partition, offset: last[0] + 1 }]
      }),
    )
    return offsets.flat()
  }

  async #read(partition: number): Promise<ReadRecord[]> {
    const [{ input }, { group }, start] = [this.#clients, this, now()]
    const committed = await input.committed(group, partition)
    if (committed === undefined) return []
    const from = Math.max(0, committed)
    const { records } = recordsFrom(from, (await input.fetch(partition, from))?.records ?? [])
    // mayJump: the inputs of an aborted transaction are read again.
    const poll = { client: group, group, topic: input.topic, partition, records, mayJump: true }
    if (records.length > 0) this.#onEvent({ type: 'poll', ...poll, start, end: now() })
    return records
  }
}

/** A member of a classic group. Its session ends unless share() is called in time. */
export class WireMember {
  readonly #client: TopicClient
  readonly #group: string
  #memberId = ''
  #generationId = -1
  #partitions: readonly number[] = []

  constructor(client: TopicClient, group: string) {
    this.#client = client
    this.#group = group
  }

  get membership(): Membership {
    return { memberId: this.#memberId, generationId: this.#generationId }
  }

  /** Sends a heartbeat, and joins if it must. @returns the member's partitions */
  async share(): Promise<readonly number[]> {
    const [group, request] = [this.#group, this.#common]
    const answer = await this.#client.askCoordinator({ group }, 'Heartbeat', 3, request, one => one)
    if (answer === undefined || answer.errorCode === ERROR.NOT_COORDINATOR) return []
    if (answer.errorCode !== ERROR.NONE) this.#partitions = await this.#join()
    return this.#partitions
  }

  get #common() {
    return { groupId: this.#group, ...this.membership, groupInstanceId: null }
  }

  async #join(): Promise<number[]> {
    const [client, subject] = [this.#client, { group: this.#group }]
    this.#generationId = -1
    const join = {
      ...{ ...this.#common, sessionTimeoutMs: SESSION_MS, rebalanceTimeoutMs: REBALANCE_MS },
      ...{ protocolType: 'loop', protocols: [{ name: 'turns', metadata: Buffer.alloc(0) }] },
      reason: null,
    }
    const joined = await client.askCoordinator(subject, 'JoinGroup', 5, join, one => one)
    if (joined?.errorCode === ERROR.UNKNOWN_MEMBER_ID) this.#memberId = ''
    if (joined?.errorCode === ERROR.MEMBER_ID_REQUIRED) {
      this.#memberId = joined.memberId
      return await this.#join()
    }
    if (joined?.errorCode !== ERROR.NONE) return []
    const { generationId, members } = joined
    // An assignment has one byte for each partition. The shares move with each generation.
    const assignments = members.map(({ memberId }, i) => {
      const all = [...new Array(client.partitions).keys()]
      const share = all.filter(partition => (partition + generationId) % members.length === i)
      return { memberId, assignment: Buffer.from(share) }
    })
    const sync = { ...this.#common, generationId, protocolType: null, protocolName: null }
    const request = { ...sync, assignments }
    const synced = await client.askCoordinator(subject, 'SyncGroup', 3, request, one => one)
    if (synced?.errorCode !== ERROR.NONE) return []
    this.#generationId = generationId
    return [...synced.assignment]
  }
}
