/**
 * Dynamic and static members of a classic group join, sync, commit and leave in any order. No timer
 * ends: the state after each step follows from the requests alone, and is compared too.
 */
import { ERROR } from '../../../src/protocol/errors.ts'
import { SESSION_MS } from '../brokers.ts'
import type { Call, Run } from '../run.ts'
import type { Request } from '../wire.ts'
import { createTopic, takeSteps } from './common.ts'
import { listGroups } from './offsets.ts'

/** All members prefer them in this order, so there is no tie. */
const PROTOCOLS = ['range', 'sticky', 'own']
const LONG_MS = 600_000

export function joinRequest(
  groupId: string,
  names = ['range'],
  metadata: Buffer = Buffer.from('none'),
) {
  return {
    groupId,
    sessionTimeoutMs: LONG_MS,
    rebalanceTimeoutMs: LONG_MS,
    protocolType: 'consumer',
    protocols: names.map(name => ({ name, metadata })),
  }
}

/** A consumer's metadata: version 0, one topic, one byte of user data. */
export function subscription(topic: string, userData = 0): Buffer {
  const head = Buffer.from([0, 0, 0, 0, 0, 1, 0, topic.length])
  return Buffer.concat([head, Buffer.from(topic), Buffer.from([0, 0, 0, 1, userData])])
}

/** A consumer, and what it knows from its answers. */
interface Client {
  readonly groupInstanceId: string | null
  readonly topic: string
  memberId: string
  generationId: number
  protocolName: string | null
  protocols: string[]
  userData: number
  joining?: Call<'JoinGroup'> | undefined
  syncing?: Call<'SyncGroup'> | undefined
}

export async function groups(run: Run): Promise<void> {
  const topics = [await createTopic(run, 'a'), await createTopic(run, 'b')]
  const group = new Group(
    run,
    topics.map(({ name }) => name),
  )
  const step = (act: () => Promise<unknown>) => async (): Promise<void> => {
    await group.create()
    await act()
    await group.observe()
  }
  await takeSteps(run, 130, [
    [30, step(() => group.advance())],
    [4, step(() => group.join())],
    [2, step(() => group.restart())],
    [2, step(() => group.joinWrongly())],
    [3, step(() => group.sync())],
    [3, step(() => group.heartbeat())],
    [3, step(() => group.commit())],
    [3, step(() => group.leave())],
    [1, step(() => group.leaveAll())],
    [1, step(() => group.deleteOffsets())],
    [1, step(() => run.ask('DeleteGroups', { groupsNames: [group.groupId] }))],
    [1, step(() => listGroups(run))],
  ])
}

class Group {
  readonly groupId: string
  readonly #run: Run
  readonly #topics: readonly string[]
  readonly #clients: Client[]
  #state = 'Dead'
  #memberIds: string[] = []
  /** undefined: no answer has named it yet. */
  #leader: Client | undefined

  constructor(run: Run, topics: readonly string[]) {
    this.groupId = run.name('group')
    this.#run = run
    this.#topics = topics
    this.#clients = [null, null, 'first', 'second'].map((groupInstanceId, i) => ({
      groupInstanceId,
      topic: topics[i === 3 ? 1 : 0],
      memberId: '',
      generationId: -1,
      protocolName: null,
      protocols: PROTOCOLS,
      userData: 0,
    }))
  }

  /** An offset keeps the group in being, whatever becomes of its first member. */
  async create(): Promise<void> {
    if (this.#state !== 'Dead') return
    await this.#commit({ memberId: '', generationId: -1, groupInstanceId: null })
    await this.observe()
  }

  /** Takes in the answers that have come, and compares the group's state. */
  async observe(): Promise<void> {
    const answer = await this.#run.ask('DescribeGroups', { groups: [this.groupId] })
    this.#state = answer?.groups[0].groupState ?? 'Dead'
    this.#memberIds = answer?.groups[0].members.map(({ memberId }) => memberId).sort() ?? []
    for (const client of this.#clients) {
      if (client.syncing?.isWaiting === false) client.syncing = undefined
      const joined = client.joining?.answer
      if (joined === undefined) continue
      client.joining = undefined
      const { errorCode, memberId, generationId, protocolName, members } = joined
      if (errorCode === ERROR.NONE) Object.assign(client, { generationId, protocolName })
      if (errorCode === ERROR.NONE || errorCode === ERROR.MEMBER_ID_REQUIRED) {
        client.memberId = memberId
      } else if (errorCode !== ERROR.INCONSISTENT_GROUP_PROTOCOL) client.memberId = ''
      if (members.length > 0) this.#leader = client
    }
  }

  /** Kafka never answers a call that its member repeats, so only these clients send one. */
  get #idle(): Client[] {
    return this.#clients.filter(({ joining, syncing }) => !joining && !syncing)
  }

  #anyIdle(clients = this.#idle): Client | undefined {
    return this.#run.dice.pick(clients)
  }

  /** The member as a request names it; sometimes with one field wrong. */
  #named({ memberId, generationId, groupInstanceId }: Client) {
    const { dice } = this.#run
    const wrong = [
      { memberId: 'stranger' },
      { memberId: '' },
      { generationId: generationId + 1 },
      { generationId: -1 },
      { groupInstanceId: dice.pick(['first', 'nobody', null]) },
    ]
    const right = { groupId: this.groupId, memberId, generationId, groupInstanceId }
    return dice.chance(75) ? right : { ...right, ...dice.pick(wrong) }
  }

  /** Does what the group waits for. */
  async advance(): Promise<void> {
    const client = this.#anyIdle(this.#idle.filter(({ memberId }) => memberId !== ''))
    if (this.#state === 'PreparingRebalance') await this.#join(client)
    else if (this.#state === 'CompletingRebalance') await this.sync(client)
    else await this.#run.dice.pick([this.join, this.restart, this.sync, this.commit]).call(this)
  }

  async join(): Promise<void> {
    const { dice } = this.#run
    const client = this.#anyIdle()
    if (client !== undefined && dice.chance(25)) client.userData++
    if (client !== undefined && dice.chance(25)) client.protocols = dice.some(PROTOCOLS)
    await this.#join(client)
  }

  /** A static member starts again, also while a call of its former self waits. */
  async restart(): Promise<void> {
    const client = this.#run.dice.pick(this.#clients.slice(2))
    client.memberId = ''
    // These protocols are never refused, so the former self is fenced.
    client.protocols = PROTOCOLS
    client.syncing = undefined
    await this.#join(client)
  }

  async #join(client: Client | undefined): Promise<void> {
    if (client === undefined) return
    if (client.protocols.length === 0) client.protocols = PROTOCOLS
    const { memberId, groupInstanceId, protocols, topic, userData } = client
    const request = joinRequest(this.groupId, protocols, subscription(topic, userData))
    const from = groupInstanceId === null ? 0 : 5
    const wasEmpty = this.#state === 'Empty'
    const joining = { ...request, memberId, groupInstanceId }
    client.joining = await this.#run.begin('JoinGroup', joining, { from })
    // No other member comes to an empty group while this one has only been given its id.
    if (wasEmpty && client.joining.answer?.errorCode === ERROR.MEMBER_ID_REQUIRED) {
      await this.observe()
      await this.#join(client)
    }
  }

  async joinWrongly(): Promise<void> {
    const { dice } = this.#run
    const faults: Request<'JoinGroup'>[] = [
      { groupId: '' },
      { groupId: this.#run.name('missing'), memberId: 'stranger' },
      { memberId: 'stranger' },
      { memberId: 'stranger', groupInstanceId: dice.pick(['first', 'nobody']) },
      { sessionTimeoutMs: dice.pick([SESSION_MS.min - 1, SESSION_MS.max + 1]) },
      { protocols: [] },
      { protocolType: this.#state === 'Empty' ? '' : 'connect' },
    ]
    const request = joinRequest(this.groupId, PROTOCOLS)
    await this.#run.ask('JoinGroup', { ...request, ...dice.pick(faults), ...dice.pick(faults) })
  }

  async sync(client = this.#anyIdle()): Promise<void> {
    if (client === undefined) return
    const { dice } = this.#run
    const assignments = [...this.#memberIds, 'stranger']
      .filter(() => dice.chance(85))
      .map(memberId => ({ memberId, assignment: Buffer.from(`share ${dice.below(100)}`) }))
    const protocolType = dice.chance(90) ? 'consumer' : dice.pick([null, 'connect'])
    const protocolName = dice.chance(90) ? client.protocolName : dice.pick([null, 'sticky'])
    const request = { ...this.#named(client), protocolType, protocolName, assignments }
    client.syncing = await this.#run.begin('SyncGroup', request)
  }

  async heartbeat(): Promise<void> {
    await this.#run.ask('Heartbeat', this.#named(this.#run.dice.pick(this.#clients)))
  }

  async commit(): Promise<void> {
    await this.#commit(this.#named(this.#run.dice.pick(this.#clients)))
    await this.#fetchOffsets()
  }

  async #commit(member: Pick<Client, 'memberId' | 'generationId' | 'groupInstanceId'>) {
    const partitions = [{ committedOffset: this.#run.dice.below(1000) }]
    await this.#run.ask('OffsetCommit', {
      ...member,
      groupId: this.groupId,
      generationIdOrMemberEpoch: member.generationId,
      topics: this.#topics.map(name => ({ name, partitions })),
    })
  }

  async #fetchOffsets(): Promise<void> {
    const wanted = { groupId: this.groupId, topics: null }
    await this.#run.ask('OffsetFetch', { ...wanted, groups: [wanted] }, { from: 2 })
  }

  async deleteOffsets(): Promise<void> {
    if (this.#state === 'PreparingRebalance') return
    const topics = this.#topics.map(name => ({ name, partitions: [{}, { partitionIndex: 1 }] }))
    await this.#run.ask('OffsetDelete', { groupId: this.groupId, topics })
    await this.#fetchOffsets()
  }

  /** Kafka draws the next leader by lot, so a leader leaves only when at most one member stays. */
  async leave(): Promise<void> {
    const { dice } = this.#run
    const mayLeave = (client: Client): boolean =>
      this.#memberIds.length <= 2 || (this.#leader !== undefined && client !== this.#leader)
    const client = dice.pick(this.#clients.filter(one => !one.syncing && mayLeave(one)))
    if (client === undefined) return
    const { groupInstanceId } = client
    const memberId = dice.pick([client.memberId, client.memberId, client.memberId, '', 'stranger'])
    const members = [{ memberId, groupInstanceId }, ...dice.some([{ groupInstanceId: 'nobody' }])]
    if (client === this.#leader) this.#leader = undefined
    await this.#run.ask('LeaveGroup', { groupId: this.groupId, memberId, members })
  }

  async leaveAll(): Promise<void> {
    if (this.#clients.some(({ syncing }) => syncing)) return
    this.#leader = undefined
    const members = this.#memberIds.map(memberId => ({ memberId }))
    await this.#run.ask('LeaveGroup', { groupId: this.groupId, members }, { from: 3 })
  }
}
