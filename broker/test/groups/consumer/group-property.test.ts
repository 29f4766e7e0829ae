/**
 * Members come, go and die at random, answers and writes are lost, topics change, and the
 * coordinator moves. Like librdkafka, half of the members send only what has changed, also after a
 * lost answer, and some report a new partition one heartbeat late. Whatever happens:
 *  - no two members that the group knows own a partition, by its rows or by their own account;
 *  - a member gets a new epoch only when it owns nothing outside its assignment;
 *  - each answer is in the rows when the member gets it;
 *  - after the last change the group becomes stable, and each partition has a member.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import fc from 'fast-check'
import type { Share } from '../../../src/groups/consumer/member-rows.ts'
import { areEqual, PartitionMap } from '../../../src/groups/consumer/partition-map.ts'
import { loadPatterns } from '../../../src/groups/consumer/patterns.ts'
import { notCoordinator } from '../../../src/groups/groups-partition.ts'
import { ERROR, KafkaError } from '../../../src/protocol/errors.ts'
import type { ConsumerMember, HeartbeatFields } from './consumer-member.ts'
import { FakeCoordinator } from './fake-coordinator.ts'
import { TIMES } from './fake-topics.ts'

const NAMES = ['t', 'u', 'v']
const ACTIONS = [
  ...(['start', 'start', 'beat', 'beat', 'beat', 'beat', 'lose', 'dawdle', 'leave'] as const),
  ...(['die', 'subscribe', 'grow', 'delete', 'move', 'failBefore', 'failAfter', 'wait'] as const),
  ...(['lag', 'lag'] as const),
]
/** The errors that clients know what to do about. */
const EXPECTED: readonly number[] = [
  ...[ERROR.NONE, ERROR.UNKNOWN_MEMBER_ID, ERROR.FENCED_MEMBER_EPOCH],
  ...[ERROR.COORDINATOR_NOT_AVAILABLE, ERROR.UNRELEASED_INSTANCE_ID],
]
const OPTIONAL = ['subscribedTopicNames', 'subscribedTopicRegex', 'topicPartitions'] as const

const step = fc.record({
  action: fc.constantFrom(...ACTIONS),
  /** Members in odd places are static. */
  place: fc.nat(4),
  names: fc.subarray(NAMES),
  pattern: fc.constantFrom('', '', '[tu]'),
  assignor: fc.constantFrom(null, 'range', 'uniform'),
})
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never

function keysOf(shares: readonly Share[]): string[] {
  return shares.flatMap(({ topicId, partitions }) => partitions.map(one => `${topicId} ${one}`))
}

function assertDistinct(keys: readonly string[]): void {
  assert.equal(new Set(keys).size, keys.length, 'two members have a partition')
}

class World {
  readonly fake = new FakeCoordinator({ t: 3, u: 5 })
  readonly members = new Map<number, ConsumerMember>()
  /** By member that sends only changes: the fields of its last heartbeat that was answered. */
  readonly #answered = new Map<ConsumerMember, HeartbeatFields>()
  /** By member that reports late: the outdated partitions that its next heartbeat names. */
  readonly #lagging = new Map<ConsumerMember, Share[]>()
  /** The members that missed their assignment before a wait, and have not heard it since. */
  readonly #overdue = new Set<ConsumerMember>()
  #starts = 0

  async do({ action, place, names, pattern, assignor }: Step): Promise<void> {
    const { fake, members } = this
    const member = members.get(place)
    const subscription = { subscribedTopicNames: names, subscribedTopicRegex: pattern }
    const name = NAMES[place % NAMES.length]
    if (action === 'start' && member === undefined) {
      const fields = { instanceId: place % 2 ? `i${place}` : null, serverAssignor: assignor }
      const started = fake.member(`m${this.#starts++}`, { ...subscription, ...fields })
      members.set(place, started)
      if (this.#starts % 2) this.#answered.set(started, {})
    }
    if (action === 'start' || action === 'beat') await this.beat(members.get(place))
    else if (action === 'lose') await member?.ask(this.#nextHeartbeat(member)[1])
    else if (action === 'dawdle') await this.beat(member, true)
    else if (action === 'lag') await this.#lag(member)
    else if (action === 'subscribe') Object.assign(member?.fields ?? {}, subscription)
    else if (action === 'grow') fake.topics.set(name, (fake.topics.get(name)?.partitions ?? 0) + 2)
    else if (action === 'delete') fake.topics.delete(name)
    else if (action === 'move') fake.move()
    else if (action === 'wait') await this.wait((place * TIMES.sessionMs) / 5)
    else if (action === 'failBefore' || action === 'failAfter') this.#failOnce(action)
    else {
      members.delete(place)
      if (action === 'leave') await member?.ask({ memberEpoch: place % 2 ? -2 : -1 })
    }
  }

  /** No member lags for longer than the group waits, counted from when it made the assignment. */
  async wait(ms: number): Promise<void> {
    this.#lagging.clear()
    for (const member of this.members.values()) {
      const assigned = this.#rowOf(member)?.assigned ?? []
      if (!new PartitionMap(member.owned).hasAll(assigned)) this.#overdue.add(member)
    }
    await this.fake.clock.pass(ms)
  }

  async #lag(member: ConsumerMember | undefined): Promise<void> {
    if (member === undefined) return
    const [{ owned }, mayLag] = [member, !this.#overdue.has(member)]
    await this.beat(member)
    if (mayLag && new PartitionMap(member.owned).hasAll(owned)) this.#lagging.set(member, owned)
  }

  #rowOf({ fields }: ConsumerMember) {
    return this.fake.group.members().find(one => one.memberId === fields.memberId)
  }

  /** @returns the fields as the member means them, and as it sends them */
  #nextHeartbeat(member: ConsumerMember): [HeartbeatFields, HeartbeatFields] {
    const fields = { ...member.fields, topicPartitions: this.#lagging.get(member) ?? member.owned }
    this.#lagging.delete(member)
    const last = this.#answered.get(member)
    if (last === undefined || member.epoch === 0) return [fields, fields]
    const same = OPTIONAL.filter(name => isDeepStrictEqual(last[name], fields[name]))
    const leftOut = Object.fromEntries(same.map(name => [name, null]))
    return [fields, { ...fields, rebalanceTimeoutMs: -1, ...leftOut }]
  }

  #failOnce(when: 'failBefore' | 'failAfter'): void {
    this.fake.aroundWrite = write => {
      this.fake.aroundWrite = next => next()
      if (when === 'failAfter') write()
      throw new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, 'the fate of the write is unknown')
    }
  }

  /** @param isSlow the member takes new partitions, and does not give up any yet */
  async beat(member: ConsumerMember | undefined, isSlow = false): Promise<void> {
    if (member === undefined) return
    const { owned } = member
    // The group may have given it an epoch already whose answer was lost.
    const epoch = this.#rowOf(member)?.epoch
    const [meant, sent] = this.#nextHeartbeat(member)
    const { errorCode, memberId } = await member.beat(sent)
    assert.ok(EXPECTED.includes(errorCode), `error ${errorCode}`)
    if (this.#answered.has(member)) this.#answered.set(member, errorCode ? {} : meant)
    if (errorCode !== ERROR.NONE) return
    this.#overdue.delete(member)
    const stored = this.fake.stored().find(row => row.memberId === memberId)
    assert.ok(stored?.epoch === member.epoch && areEqual(stored.assigned, member.owned))
    if (member.epoch !== epoch) assert.ok(new PartitionMap(member.owned).hasAll(owned))
    if (!isSlow) return
    member.fields.topicPartitions = new PartitionMap([...owned, ...member.owned]).holdings()
  }

  check(): void {
    const stored = this.fake.stored()
    assertDistinct(stored.flatMap(({ assigned, revoking }) => keysOf([...assigned, ...revoking])))
    const ids = stored.map(({ memberId }) => memberId)
    const known = [...this.members.values()].filter(({ fields }) => ids.includes(fields.memberId))
    assertDistinct(known.flatMap(({ owned }) => keysOf(owned)))
  }
}

function subscribes({ fields }: ConsumerMember, name: string): boolean {
  const matches = fields.subscribedTopicRegex !== '' && name !== 'v'
  return matches || (fields.subscribedTopicNames ?? []).includes(name)
}

async function check(steps: readonly Step[]): Promise<void> {
  const world = new World()
  const { fake } = world
  for (const one of steps) {
    await world.do(one)
    world.check()
  }

  const alive = [...world.members.values()]
  // The sessions of the dead end in the first rounds.
  for (let round = 0; round < 10; round++) {
    await world.wait(TIMES.sessionMs / 3)
    for (const member of alive) await world.beat(member)
    world.check()
  }
  assert.equal(fake.group.state, alive.length === 0 ? 'Empty' : 'Stable')
  assert.equal(fake.stored().length, alive.length)
  for (const { name, topicId, partitions } of fake.topics.all()) {
    const keys = alive
      .filter(member => subscribes(member, name))
      .map(({ owned }) => keysOf(owned.filter(share => share.topicId === topicId)))
    if (keys.length > 0) assert.equal(keys.flat().length, partitions)
  }
  fake.group.drop(notCoordinator())
  assert.equal(fake.clock.timers, 0)
}

test('members of the consumer protocol come and go at random', { timeout: 600_000 }, async () => {
  await loadPatterns()
  const property = fc.asyncProperty(fc.array(step, { maxLength: 150, size: 'max' }), check)
  await fc.assert(property, { numRuns: Number(process.env.WAYMARK_PROPERTY_RUNS ?? 100) })
})
