/** The form of the cases that run over time, and the requests that they share. */
import assert from 'node:assert/strict'
import type { ResponseOf } from '../../../src/protocol/apis.ts'
import { ERROR } from '../../../src/protocol/errors.ts'
import type { Side } from '../brokers.ts'
import type { Request } from '../wire.ts'

export const RETENTION_MS = 60_000
/** The least session that both brokers allow, and the one of members that must last. */
export const SESSION_MS = { short: 10_000, long: 1_800_000 } as const
/** In this order they come to all cases. The first offsets are committed before the restart. */
export const MOMENTS = ['restarted', 'retention nearly over', 'retention over'] as const
export type Moment = (typeof MOMENTS)[number]

export interface Case {
  /** Waits for each moment that it yields. @returns what it has seen */
  run(stage: Stage): AsyncGenerator<Moment, unknown>
  /** Both brokers must give this. */
  readonly expected: unknown
  /** A difference: our broker gives this instead. */
  readonly ours?: unknown
}

export interface Committer {
  readonly memberId: string
  readonly generationIdOrMemberEpoch: number
}

/** One broker, as one case uses it. The case has a group and the topics `a` and `b` of its own. */
export class Stage {
  readonly side: Side
  readonly groupId: string

  constructor(side: Side, groupId: string) {
    this.side = side
    this.groupId = groupId
  }

  topic(letter: string): string {
    return `${this.groupId}.${letter}`
  }

  /** With two partitions. */
  async createTopics(...letters: string[]): Promise<void> {
    const topics = letters.map(letter => ({
      ...{ name: this.topic(letter), numPartitions: 2, replicationFactor: 1 },
      configs: [{ name: 'retention.ms', value: '-1' }],
    }))
    const answer = await this.side.ask('CreateTopics', 7, { topics, timeoutMs: 60_000 })
    for (const { errorCode } of answer.topics) assert.equal(errorCode, ERROR.NONE)
    for (const letter of letters) await this.end(letter)
  }

  /** The end of partition 0 for `read_committed`, as soon as it has a leader. */
  async end(letter: string): Promise<number> {
    const topics = [{ name: this.topic(letter), partitions: [{ timestamp: -1 }] }]
    const request = { replicaId: -1, isolationLevel: 1, topics }
    let end = -1
    await this.side.until('ListOffsets', 7, request, answer => {
      end = answer.topics[0].partitions[0].offset
      return end >= 0
    })
    return end
  }

  /** Commits offset 1. @param places such as 'a0' */
  async commit(places: readonly string[], fields: Request<'OffsetCommit'> = {}): Promise<void> {
    const request = { groupId: this.groupId, topics: this.offsetsFor(places), ...fields }
    const answer = await this.side.ask('OffsetCommit', fields.retentionTimeMs ? 4 : 9, request)
    for (const { partitions } of answer.topics) assert.equal(partitions[0].errorCode, ERROR.NONE)
  }

  offsetsFor(places: readonly string[]): NonNullable<Request<'TxnOffsetCommit'>['topics']> {
    return places.map(([letter, number]) => ({
      name: this.topic(letter),
      partitions: [{ partitionIndex: Number(number), committedOffset: 1 }],
    }))
  }

  /** The places that have offsets, sorted. */
  async offsets(): Promise<string[]> {
    const answer = await this.side.ask('OffsetFetch', 6, { groupId: this.groupId, topics: null })
    assert.equal(answer.errorCode, ERROR.NONE)
    const places = answer.topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex }) => `${name.at(-1)}${partitionIndex}`),
    )
    return places.sort()
  }

  /** undefined: there is no such group. */
  async state(): Promise<string | undefined> {
    const { groups } = await this.side.ask('ListGroups', 5, {})
    return groups.find(({ groupId }) => groupId === this.groupId)?.groupState
  }

  /** Joins an empty classic group, as a consumer of `a`. */
  async joinClassic(fields: Request<'JoinGroup'> = {}): Promise<Committer> {
    const { side, groupId } = this
    const name = Buffer.from(this.topic('a'))
    const metadata = Buffer.concat([
      Buffer.of(0, 0, 0, 0, 0, 1, 0, name.length),
      name,
      Buffer.alloc(4),
    ])
    const joined = await side.ask('JoinGroup', fields.groupInstanceId ? 5 : 3, {
      ...{ groupId, sessionTimeoutMs: SESSION_MS.long, rebalanceTimeoutMs: 60_000 },
      ...{ protocolType: 'consumer', protocols: [{ name: 'range', metadata }], ...fields },
    })
    assert.equal(joined.errorCode, ERROR.NONE)
    const { memberId, generationId } = joined
    const assignments = [{ memberId, assignment: Buffer.from('all') }]
    const synced = await side.ask('SyncGroup', 3, { groupId, memberId, generationId, assignments })
    assert.equal(synced.errorCode, ERROR.NONE)
    return { memberId, generationIdOrMemberEpoch: generationId }
  }

  /** By default, the member `m` joins as a consumer of `a`. */
  beat(
    fields: Request<'ConsumerGroupHeartbeat'> = {},
  ): Promise<ResponseOf<'ConsumerGroupHeartbeat'>> {
    return this.side.ask('ConsumerGroupHeartbeat', 1, {
      ...{ groupId: this.groupId, memberId: 'm', memberEpoch: 0, rebalanceTimeoutMs: 60_000 },
      ...{ subscribedTopicNames: [this.topic('a')], topicPartitions: [], ...fields },
    })
  }

  async joinConsumer(fields: Request<'ConsumerGroupHeartbeat'> = {}): Promise<Committer> {
    const { errorCode, memberEpoch } = await this.beat(fields)
    assert.equal(errorCode, ERROR.NONE)
    return { memberId: 'm', generationIdOrMemberEpoch: memberEpoch }
  }

  /** Begins a transaction with partition 0 of `a`, and with these offsets. */
  async begin(places: readonly string[]): Promise<Transaction> {
    const { side, groupId } = this
    const id = { transactionalId: groupId }
    const init = { ...id, transactionTimeoutMs: 600_000 }
    const { producerId, producerEpoch } = await side.ask('InitProducerId', 4, init)
    const producer = { ...id, producerId, producerEpoch }
    await side.ask('AddPartitionsToTxn', 3, {
      v3AndBelowTransactionalId: groupId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: [{ name: this.topic('a'), partitions: [0] }],
    })
    await side.ask('AddOffsetsToTxn', 3, { ...producer, groupId })
    const topics = this.offsetsFor(places)
    const answer = await side.ask('TxnOffsetCommit', 3, { ...producer, groupId, topics })
    assert.equal(answer.topics[0].partitions[0].errorCode, ERROR.NONE)
    return producer
  }

  async endTransaction(producer: Transaction, committed: boolean): Promise<void> {
    const { errorCode } = await this.side.ask('EndTxn', 3, { ...producer, committed })
    assert.equal(errorCode, ERROR.NONE)
    await this.side.awaitMarkers(producer.transactionalId)
  }
}

interface Transaction {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}
