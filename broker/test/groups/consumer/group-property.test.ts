/**
 * Members come, go and die at random, answers and writes are lost, topics change, and the
 * coordinator moves. Whatever happens:
 *  - no two members that the group knows own a partition, by its rows or by their own account;
 *  - a member gets a new epoch only when it owns nothing outside its assignment;
 *  - each answer is in the rows when the member gets it;
 *  - after the last change the group becomes stable, and each partition has a member.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { ConsumerMember } from '../../../bench/consumer-member.ts'
import type { Share } from '../../../src/groups/consumer/member-rows.ts'
import { areEqual, PartitionMap } from '../../../src/groups/consumer/partition-map.ts'
import { loadPatterns } from '../../../src/groups/consumer/patterns.ts'
import { notCoordinator } from '../../../src/groups/groups-partition.ts'
import { ERROR, KafkaError } from '../../../src/protocol/errors.ts'
import { FakeCoordinator } from './fake-coordinator.ts'
import { TIMES } from './fake-topics.ts'

const NAMES = ['t', 'u', 'v']
const ACTIONS = [
  ...(['start', 'start', 'beat', 'beat', 'beat', 'beat', 'lose', 'dawdle', 'leave'] as const),
  ...(['die', 'subscribe', 'grow', 'delete', 'move', 'failBefore', 'failAfter', 'wait'] as const),
]
/** The errors that clients know what to do about. */
const EXPECTED: readonly number[] = [
  ...[ERROR.NONE, ERROR.UNKNOWN_MEMBER_ID, ERROR.FENCED_MEMBER_EPOCH],
  ...[ERROR.COORDINATOR_NOT_AVAILABLE, ERROR.UNRELEASED_INSTANCE_ID],
]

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
  #starts = 0

  async do({ action, place, names, pattern, assignor }: Step): Promise<void> {
    const { fake, members } = this
    const member = members.get(place)
    const subscription = { subscribedTopicNames: names, subscribedTopicRegex: pattern }
    const name = NAMES[place % NAMES.length]
    if (action === 'start' && member === undefined) {
      const fields = { instanceId: place % 2 ? `i${place}` : null, serverAssignor: assignor }
      members.set(place, fake.member(`m${this.#starts++}`, { ...subscription, ...fields }))
    }
    if (action === 'start' || action === 'beat') await this.beat(members.get(place))
    else if (action === 'lose') await member?.ask()
    else if (action === 'dawdle') await this.beat(member, true)
    else if (action === 'subscribe') Object.assign(member?.fields ?? {}, subscription)
    else if (action === 'grow') fake.topics.set(name, (fake.topics.get(name)?.partitions ?? 0) + 2)
    else if (action === 'delete') fake.topics.delete(name)
    else if (action === 'move') fake.move()
    else if (action === 'wait') await fake.clock.pass((place * TIMES.sessionMs) / 5)
    else if (action === 'failBefore' || action === 'failAfter') this.#failOnce(action)
    else {
      members.delete(place)
      if (action === 'leave') await member?.ask({ memberEpoch: place % 2 ? -2 : -1 })
    }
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
    const { owned, fields } = member
    // The group may have given it an epoch already whose answer was lost.
    const epoch = this.fake.group.members().find(one => one.memberId === fields.memberId)?.epoch
    const { errorCode, memberId } = await member.beat()
    assert.ok(EXPECTED.includes(errorCode), `error ${errorCode}`)
    if (errorCode !== ERROR.NONE) return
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
    await fake.clock.pass(TIMES.sessionMs / 3)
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
