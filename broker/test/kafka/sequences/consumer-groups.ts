/**
 * Members of a group of KIP-848 join, report, miss answers, commit and leave in any order. They ask
 * for `range`, whose result follows from their ids. No timer ends.
 */
import type { ResponseOf } from '../../../src/protocol/apis.ts'
import { ERROR } from '../../../src/protocol/errors.ts'
import type { Run } from '../run.ts'
import type { Request } from '../wire.ts'
import { createTopic, several, TIMEOUT_MS, type Topic, takeSteps } from './common.ts'
import { joinRequest } from './groups.ts'
import { Transactor } from './transactor.ts'

type Heartbeat = Request<'ConsumerGroupHeartbeat'>
type Owned = NonNullable<ResponseOf<'ConsumerGroupHeartbeat'>['assignment']>['topicPartitions']

const EPOCH = { JOIN: 0, LEAVE: -1, LEAVE_FOR_NOW: -2 } as const
const STATES = ['Empty', 'stable', 'Reconciling', 'Assigning']

/** A consumer, and what it knows from its answers. */
interface Consumer {
  readonly instanceId: string | null
  memberId: string
  memberEpoch: number
  topics: string[]
  owned: Owned
}

/** The first heartbeat of a member. */
export function firstHeartbeat(groupId: string, memberId: string, topics: string[]) {
  return {
    groupId,
    memberId,
    memberEpoch: EPOCH.JOIN,
    rebalanceTimeoutMs: 600_000,
    subscribedTopicNames: topics,
    serverAssignor: 'range',
    topicPartitions: [],
  }
}

export async function consumerGroups(run: Run): Promise<void> {
  const topics = [await createTopic(run, 'a', 4), await createTopic(run, 'b', 2)]
  const group = new Group(run, topics)
  const step = (act: () => Promise<unknown>) => async (): Promise<void> => {
    await act()
    await group.describe()
  }
  await group.beat()
  await takeSteps(run, 90, [
    [24, step(() => group.beat())],
    [2, step(() => group.missAnswer())],
    [3, step(() => group.subscribe())],
    [3, step(() => group.leave())],
    [5, step(() => group.beatWrongly())],
    [1, step(() => group.grow())],
    [4, () => group.commit()],
    [2, () => group.commitInTransaction()],
    [3, () => group.fetchOffsets()],
    [3, () => group.askAsTool()],
  ])
}

/** One member with the default assignor and an id from the broker; then a classic member. */
export async function protocolChange(run: Run): Promise<void> {
  const [groupId, { name }] = [run.name('group'), await createTopic(run, 'a', 2)]
  const describe = async (): Promise<void> => {
    await run.ask('ConsumerGroupDescribe', { groupIds: [groupId, run.name('no'), ''] })
    await run.ask('ListGroups', {}, { from: 5 })
  }
  await run.ask('OffsetCommit', { groupId, topics: [{ name, partitions: [{}] }] })
  await describe()
  const request = { ...firstHeartbeat(groupId, '', [name]), serverAssignor: null }
  const { memberId } = (await run.ask('ConsumerGroupHeartbeat', request, { version: 0 })) ?? {}
  await describe()
  const leaving = { groupId, memberId: memberId ?? '', memberEpoch: EPOCH.LEAVE }
  await run.ask('ConsumerGroupHeartbeat', { ...leaving, rebalanceTimeoutMs: -1 })
  await run.ask('JoinGroup', joinRequest(groupId), { version: 3 })
  await describe()
  const group = { groupId, topics: null }
  await run.ask('OffsetFetch', { ...group, groups: [group] }, { from: 2 })
}

class Group {
  readonly #run: Run
  readonly #groupId: string
  readonly #topics: readonly Topic[]
  readonly #consumers: readonly Consumer[]
  #made = 0
  #grown = 0

  constructor(run: Run, topics: readonly Topic[]) {
    this.#run = run
    this.#groupId = run.name('group')
    this.#topics = topics
    this.#consumers = [null, null, 'static'].map(instanceId => ({
      instanceId,
      memberId: `member-${this.#made++}`,
      memberEpoch: EPOCH.JOIN,
      topics: [topics[0].name],
      owned: [],
    }))
  }

  #anyConsumer(): Consumer {
    return this.#run.dice.pick(this.#consumers)
  }

  #heartbeatOf({ memberId, memberEpoch, instanceId, topics, owned }: Consumer): Heartbeat {
    const groupId = this.#groupId
    if (memberEpoch === EPOCH.JOIN) {
      return { ...firstHeartbeat(groupId, memberId, topics), instanceId, rackId: instanceId }
    }
    const known = { groupId, memberId, memberEpoch, instanceId }
    return { ...known, rebalanceTimeoutMs: -1, topicPartitions: owned }
  }

  /** A consumer joins, or tells what it owns. It obeys the answer at once. */
  async beat(consumer = this.#anyConsumer(), more: Heartbeat = {}): Promise<void> {
    const request = { ...this.#heartbeatOf(consumer), ...more }
    const answer = await this.#run.ask('ConsumerGroupHeartbeat', request)
    const isIn = answer?.errorCode === ERROR.NONE && answer.memberEpoch > 0
    consumer.memberEpoch = isIn ? answer.memberEpoch : EPOCH.JOIN
    consumer.owned = isIn ? (answer.assignment?.topicPartitions ?? consumer.owned) : []
  }

  /** After a lost answer, a client sends all its fields. */
  async missAnswer(): Promise<void> {
    const consumer = this.#anyConsumer()
    // The list of differences tells why a static member does not join twice.
    if (consumer.instanceId !== null && consumer.memberEpoch === EPOCH.JOIN) return
    await this.#run.ask('ConsumerGroupHeartbeat', this.#heartbeatOf(consumer))
    await this.beat(consumer, {
      rebalanceTimeoutMs: 600_000,
      subscribedTopicNames: consumer.topics,
    })
  }

  subscribe(): Promise<void> {
    const consumer = this.#anyConsumer()
    const names = [...this.#topics.map(({ name }) => name), this.#run.name('missing')]
    consumer.topics = several(this.#run.dice, names)
    return this.beat(consumer, { subscribedTopicNames: consumer.topics })
  }

  /** The consumer's next heartbeat is that of a new process. */
  async leave(): Promise<void> {
    const consumer = this.#anyConsumer()
    const isForNow = consumer.instanceId !== null && this.#run.dice.chance(70)
    const memberEpoch = isForNow ? EPOCH.LEAVE_FOR_NOW : EPOCH.LEAVE
    await this.beat(consumer, { memberEpoch, topicPartitions: null })
    consumer.memberId = `member-${this.#made++}`
  }

  beatWrongly(): Promise<unknown> {
    const consumer = this.#anyConsumer()
    const joining = firstHeartbeat(this.#groupId, 'stranger', consumer.topics)
    const faults: Heartbeat[] = [
      ...[{ groupId: '' }, { instanceId: '' }, { rackId: '' }, { serverAssignor: 'other' }],
      ...[{ memberEpoch: 999 }, { memberEpoch: -3 }, { memberId: 'stranger', memberEpoch: 1 }],
      { groupId: this.#run.name('other'), memberEpoch: 1 },
      { instanceId: 'other', memberEpoch: 1 },
      { instanceId: 'static', memberId: 'stranger', memberEpoch: 1 },
      { instanceId: null, memberEpoch: EPOCH.LEAVE_FOR_NOW },
      { ...joining, rebalanceTimeoutMs: -1 },
      { ...joining, subscribedTopicNames: null },
      { ...joining, topicPartitions: null },
      { ...joining, instanceId: null, subscribedTopicRegex: '(' },
      ...(this.#consumers[2].memberEpoch > 0 ? [{ ...joining, instanceId: 'static' }] : []),
    ]
    const fault = this.#run.dice.pick(faults)
    const request = { ...this.#heartbeatOf(consumer), ...fault }
    const from = 'subscribedTopicRegex' in fault ? 1 : 0
    return this.#run.ask('ConsumerGroupHeartbeat', request, { from })
  }

  grow(): Promise<unknown> {
    const { name, partitions } = this.#topics[1]
    const topics = [{ name, count: partitions + ++this.#grown, assignments: null }]
    return this.#run.ask('CreatePartitions', { topics, timeoutMs: TIMEOUT_MS })
  }

  /** A member with its epoch or one beside it, or no member. */
  #anySender(): { memberId: string; memberEpoch: number } {
    const { dice } = this.#run
    const { memberId, memberEpoch } = this.#anyConsumer()
    if (dice.chance(15)) return { memberId: '', memberEpoch: -1 }
    return { memberId, memberEpoch: Math.max(0, memberEpoch + dice.pick([0, 0, 0, -1, 1])) }
  }

  commit(): Promise<unknown> {
    const { dice } = this.#run
    const { memberId, memberEpoch } = this.#anySender()
    const partitions = [{ partitionIndex: dice.below(4), committedOffset: dice.below(100) }]
    const topics = [{ name: this.#topics[0].name, partitions }]
    const request = { groupId: this.#groupId, memberId, generationIdOrMemberEpoch: memberEpoch }
    return this.#run.ask('OffsetCommit', { ...request, topics }, { from: dice.pick([0, 9, 9]) })
  }

  async commitInTransaction(): Promise<void> {
    const { dice } = this.#run
    const producer = new Transactor(this.#run, `${this.#made++}`, this.#topics[0], true)
    await producer.init()
    const { memberId, memberEpoch } = this.#anySender()
    await producer.sendOffset(dice.below(4), 7, { memberId, generationId: memberEpoch })
    await producer.end(false)
  }

  fetchOffsets(): Promise<unknown> {
    const { memberId, memberEpoch } = this.#anySender()
    const group = { groupId: this.#groupId, memberId: memberId || null, memberEpoch, topics: null }
    return this.#run.ask('OffsetFetch', { groups: [group] }, { from: 9 })
  }

  askAsTool(): Promise<unknown> {
    const [run, groupId] = [this.#run, this.#groupId]
    const { dice } = run
    const topics = this.#topics.map(({ name }) => ({ name, partitions: [{}] }))
    const filters = {
      statesFilter: dice.some(STATES),
      typesFilter: dice.some(['Consumer', 'classic']),
    }
    return dice.pick([
      () => run.ask('ListGroups', filters),
      () => run.ask('DescribeGroups', { groups: [groupId] }),
      () => run.ask('DeleteGroups', { groupsNames: [groupId] }),
      () => run.ask('OffsetDelete', { groupId, topics }),
    ] as (() => Promise<unknown>)[])()
  }

  describe(): Promise<unknown> {
    const includeAuthorizedOperations = this.#run.dice.chance(20)
    const request = { groupIds: [this.#groupId], includeAuthorizedOperations }
    return this.#run.ask('ConsumerGroupDescribe', request)
  }
}
