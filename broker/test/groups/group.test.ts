import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { atOnce } from '../../src/base/in-slices.ts'
import { ERROR, type ErrorCode, KafkaError } from '../../src/protocol/errors.ts'
import {
  checkCommit,
  fakeGroup,
  heartbeat,
  join,
  protocols,
  REBALANCE_MS,
  SESSION_MS,
  stableGroup,
  sync,
} from './fake-group.ts'

async function refuses(code: ErrorCode, call: () => unknown): Promise<void> {
  await assert.rejects(async () => await call(), { name: 'KafkaError', code })
}

const NOBODY = { memberId: '', generationId: -1 }
const STRANGER = { memberId: 'stranger', generationId: 1 }

describe('a rebalance', () => {
  test('the first member leads, and gets the share that it gives itself', async () => {
    const fake = fakeGroup()
    const member = await join(fake)
    assert.equal(member.generationId, 1)
    assert.equal(member.leader, member.memberId)
    assert.equal(member.protocolName, 'range')
    assert.deepEqual(
      member.members.map(({ memberId, metadata }) => [memberId, metadata.toString()]),
      [[member.memberId, 'topics of range']],
    )
    assert.equal(await sync(fake, member, { [member.memberId]: 'all' }), 'all')
    assert.equal(fake.group.state, 'Stable')
    assert.equal(fake.rows.at(-1)?.members[0].assignment.toString(), 'all')
  })

  test('from version 4 on, a member gets its id first', async () => {
    const fake = fakeGroup()
    const { errorCode, memberId } = await join(fake, {}, 4)
    assert.equal(errorCode, ERROR.MEMBER_ID_REQUIRED)
    assert.match(memberId, /^client-/)
    const member = await join(fake, { memberId }, 4)
    assert.deepEqual([member.errorCode, member.memberId], [ERROR.NONE, memberId])
  })

  test('a generation waits for those who were given an id, until their session is over', async () => {
    const fake = fakeGroup()
    await join(fake, {}, 4)
    let isDone = false
    const joining = join(fake).then(() => {
      isDone = true
    })
    await fake.clock.pass(SESSION_MS - 1)
    assert.equal(isDone, false)
    await fake.clock.pass(1)
    await joining
  })

  test('a second member brings a new generation, and only the leader is told the members', async () => {
    const fake = fakeGroup()
    const first = await join(fake)
    await sync(fake, first)
    const joining = join(fake)
    assert.equal(fake.group.state, 'PreparingRebalance')
    await refuses(ERROR.REBALANCE_IN_PROGRESS, () => heartbeat(fake, first))
    const [leader, follower] = await Promise.all([
      join(fake, { memberId: first.memberId }),
      joining,
    ])
    assert.deepEqual([leader.generationId, follower.generationId], [2, 2])
    assert.deepEqual([leader.leader, follower.leader], [first.memberId, first.memberId])
    assert.deepEqual([leader.members.length, follower.members.length], [2, 0])
    const syncing = sync(fake, follower)
    const shares = { [leader.memberId]: 'a', [follower.memberId]: 'b' }
    assert.deepEqual([await sync(fake, leader, shares), await syncing], ['a', 'b'])
  })

  test('members that do not join again in time are out of the group', async () => {
    const fake = fakeGroup()
    const first = await join(fake)
    await sync(fake, first)
    const joining = join(fake)
    for (let ms = 0; ms < REBALANCE_MS; ms += SESSION_MS / 2) {
      await refuses(ERROR.REBALANCE_IN_PROGRESS, () => heartbeat(fake, first))
      await fake.clock.pass(SESSION_MS / 2)
    }
    const second = await joining
    assert.deepEqual([second.generationId, second.leader], [2, second.memberId])
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => heartbeat(fake, first))
  })

  test('an empty group waits for further members', async () => {
    const fake = fakeGroup({ initialDelayMs: 500 })
    const joining = [join(fake), join(fake), join(fake)]
    await fake.clock.pass(499)
    assert.equal(fake.group.state, 'PreparingRebalance')
    await fake.clock.pass(1)
    const members = await Promise.all(joining)
    assert.deepEqual(
      members.map(({ generationId }) => generationId),
      [1, 1, 1],
    )
  })

  test('the protocol that all members support and most prefer wins', async () => {
    const fake = fakeGroup({ initialDelayMs: 1 })
    const joining = [
      join(fake, { protocols: protocols('sticky', 'range', 'own') }),
      join(fake, { protocols: protocols('range', 'sticky') }),
      join(fake, { protocols: protocols('other', 'range', 'sticky') }),
    ]
    await fake.clock.pass(1)
    const [{ protocolName }] = await Promise.all(joining)
    assert.equal(protocolName, 'range')
  })

  test('members that live but do not ask for their share are out of the group', async () => {
    const fake = fakeGroup()
    const [leader, follower] = await stableGroup(fake)
    const again = join(fake, { memberId: leader.memberId })
    const { generationId } = await join(fake, { memberId: follower.memberId })
    await again
    for (let ms = 0; ms < REBALANCE_MS; ms += SESSION_MS / 2) {
      heartbeat(fake, { ...leader, generationId })
      heartbeat(fake, { ...follower, generationId })
      await fake.clock.pass(SESSION_MS / 2)
    }
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => heartbeat(fake, { ...leader, generationId }))
    assert.equal(fake.group.state, 'Empty')
  })

  test('if the assignments cannot be stored, nobody gets them, and they can be sent again', async () => {
    const failure = new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, 'the store fails')
    let fails = true
    const save = async (): Promise<void> => {
      if (fails) throw failure
    }
    const fake = fakeGroup({ save })
    const member = await join(fake)
    const shares = { [member.memberId]: 'all' }
    await refuses(ERROR.COORDINATOR_NOT_AVAILABLE, () => sync(fake, member, shares))
    fails = false
    const again = await join(fake, { memberId: member.memberId })
    assert.equal(again.generationId, member.generationId)
    assert.equal(await sync(fake, again, shares), 'all')
  })
})

test('assignments that are stored too late do not reach the next generation', async () => {
  const saved: (() => void)[] = []
  const fake = fakeGroup({ save: () => new Promise<void>(resolve => saved.push(resolve)) })
  const member = await join(fake)
  const syncing = sync(fake, member, { [member.memberId]: 'old' })
  const joining = join(fake)
  await refuses(ERROR.REBALANCE_IN_PROGRESS, () => syncing)
  const [leader, follower] = await Promise.all([join(fake, { memberId: member.memberId }), joining])
  const following = sync(fake, follower)
  saved[0]()
  await fake.clock.pass(1)
  assert.equal(fake.group.state, 'CompletingRebalance')
  const leading = sync(fake, leader, { [leader.memberId]: 'a', [follower.memberId]: 'b' })
  saved[1]()
  assert.deepEqual(await Promise.all([leading, following]), ['a', 'b'])
})

describe('members that go', () => {
  test('a silent member loses its session, and the others rebalance', async () => {
    const fake = fakeGroup()
    const [leader, follower] = await stableGroup(fake)
    await fake.clock.pass(SESSION_MS - 1)
    heartbeat(fake, follower)
    await fake.clock.pass(1)
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => heartbeat(fake, leader))
    await refuses(ERROR.REBALANCE_IN_PROGRESS, () => heartbeat(fake, follower))
    const next = await join(fake, { memberId: follower.memberId })
    assert.deepEqual([next.generationId, next.leader], [3, follower.memberId])
  })

  test('when the last member leaves, the group is stored as empty', async () => {
    const fake = fakeGroup()
    const member = await join(fake)
    await sync(fake, member)
    await fake.clock.pass(5)
    atOnce(fake.group.leave([{ memberId: member.memberId, groupInstanceId: null }]))
    assert.equal(fake.group.state, 'Empty')
    assert.ok(fake.group.isIdle)
    const row = fake.rows.at(-1)
    assert.deepEqual([row?.generation, row?.members.length, row?.leader], [2, 0, null])
    assert.equal(row?.idleSince, fake.clock.now)
    assert.equal(fake.clock.timers, 0)
  })

  test('the calls of a member that leaves are answered', async () => {
    const fake = fakeGroup()
    const member = await join(fake)
    await sync(fake, member)
    const { errorCode, memberId } = await join(fake, {}, 4)
    assert.equal(errorCode, ERROR.MEMBER_ID_REQUIRED)
    const joining = join(fake, { memberId }, 4)
    atOnce(fake.group.leave([{ memberId, groupInstanceId: null }]))
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => joining)
  })

  test('a group that is dropped answers all waiting calls, and has no timers', async () => {
    const fake = fakeGroup()
    const [leader] = await stableGroup(fake)
    const waiting = [join(fake), join(fake, { memberId: leader.memberId })]
    await join(fake, {}, 4)
    fake.group.drop(new KafkaError(ERROR.NOT_COORDINATOR, 'moved'))
    for (const call of waiting) await refuses(ERROR.NOT_COORDINATOR, () => call)
    assert.equal(fake.clock.timers, 0)
  })
})

describe('answers in each state', () => {
  test('Empty', async () => {
    const fake = fakeGroup()
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => join(fake, { memberId: 'stranger' }))
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => sync(fake, STRANGER))
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => heartbeat(fake, STRANGER))
    await refuses(ERROR.GROUP_ID_NOT_FOUND, () => checkCommit(fake, STRANGER))
    checkCommit(fake, NOBODY)
  })

  test('Preparing', async () => {
    const fake = fakeGroup()
    const [leader, follower] = await stableGroup(fake)
    const joining = join(fake, { memberId: leader.memberId })
    await refuses(ERROR.REBALANCE_IN_PROGRESS, () => sync(fake, follower))
    await refuses(ERROR.REBALANCE_IN_PROGRESS, () => heartbeat(fake, follower))
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => checkCommit(fake, NOBODY))
    checkCommit(fake, follower)
    // A client that asks again has given up its first call.
    const again = join(fake, { memberId: leader.memberId })
    await refuses(ERROR.REBALANCE_IN_PROGRESS, () => joining)
    await Promise.all([again, join(fake, { memberId: follower.memberId })])
  })

  test('Completing', async () => {
    const fake = fakeGroup()
    const member = await join(fake)
    const { memberId } = member
    heartbeat(fake, member)
    await refuses(ERROR.REBALANCE_IN_PROGRESS, () => checkCommit(fake, member))
    assert.deepEqual(await join(fake, { memberId }), member)
    const changed = await join(fake, { memberId, protocols: protocols('range', 'sticky') })
    assert.equal(changed.generationId, 2)
    await refuses(ERROR.ILLEGAL_GENERATION, () => sync(fake, member))
  })

  test('Stable', async () => {
    const fake = fakeGroup()
    const [leader, follower] = await stableGroup(fake)
    heartbeat(fake, leader)
    checkCommit(fake, leader)
    await refuses(ERROR.UNKNOWN_MEMBER_ID, () => checkCommit(fake, NOBODY))
    assert.equal(await sync(fake, follower), 'second')
    assert.deepEqual(await join(fake, { memberId: follower.memberId }), follower)
    assert.equal(fake.group.state, 'Stable')
    const joining = join(fake, { memberId: leader.memberId })
    assert.equal(fake.group.state, 'PreparingRebalance')
    await join(fake, { memberId: follower.memberId })
    assert.equal((await joining).generationId, 3)
  })

  test('a group takes at most 1000 members, and ids that were given out count', async () => {
    const fake = fakeGroup()
    for (let i = 0; i < 1000; i++) await join(fake, {}, 4)
    await refuses(ERROR.GROUP_MAX_SIZE_REACHED, () => join(fake, {}, 4))
    await fake.clock.pass(SESSION_MS)
    assert.equal((await join(fake)).errorCode, ERROR.NONE)
  })

  test('requests that do not fit the group', async () => {
    const fake = fakeGroup()
    const member = await join(fake)
    await sync(fake, member)
    const late = { ...member, generationId: 7 }
    await refuses(ERROR.ILLEGAL_GENERATION, () => heartbeat(fake, late))
    await refuses(ERROR.ILLEGAL_GENERATION, () => checkCommit(fake, late))
    for (const sessionTimeoutMs of [5999, 1_800_001]) {
      await refuses(ERROR.INVALID_SESSION_TIMEOUT, () => join(fake, { sessionTimeoutMs }))
    }
    for (const fields of [
      { protocols: protocols('sticky') },
      { protocols: [] },
      { protocolType: 'connect' },
    ]) {
      await refuses(ERROR.INCONSISTENT_GROUP_PROTOCOL, () => join(fake, fields))
    }
    assert.equal(fake.group.state, 'Stable')
  })
})

describe('static members', () => {
  const groupInstanceId = 'instance'

  test('a new id replaces the old one without a rebalance', async () => {
    const fake = fakeGroup()
    const old = await join(fake, { groupInstanceId }, 5)
    await sync(fake, old, { [old.memberId]: 'all' })
    const member = await join(fake, { groupInstanceId }, 5)
    assert.notEqual(member.memberId, old.memberId)
    // It must not share out the partitions again, so it is told that somebody else leads.
    assert.deepEqual([member.generationId, member.leader, member.members], [1, old.memberId, []])
    assert.equal(fake.group.state, 'Stable')
    assert.equal(await sync(fake, { ...member, groupInstanceId }), 'all')
    await refuses(ERROR.FENCED_INSTANCE_ID, () => heartbeat(fake, { ...old, groupInstanceId }))
    const row = fake.rows.at(-1)
    assert.deepEqual([row?.leader, row?.members[0].memberId], [member.memberId, member.memberId])
  })

  test('from version 9 on, a leader that is back is told to keep the assignments', async () => {
    const fake = fakeGroup()
    await sync(fake, await join(fake, { groupInstanceId }, 9))
    const member = await join(fake, { groupInstanceId }, 9)
    assert.deepEqual([member.leader, member.skipAssignment], [member.memberId, true])
    assert.equal(member.members.length, 1)
  })

  test('another protocol needs a rebalance', async () => {
    const fake = fakeGroup()
    await sync(fake, await join(fake, { groupInstanceId }, 5))
    const member = await join(fake, { groupInstanceId, protocols: protocols('sticky', 'range') }, 5)
    assert.deepEqual([member.generationId, member.protocolName], [2, 'sticky'])
  })

  test('the waiting calls of the old id end', async () => {
    const fake = fakeGroup({ initialDelayMs: 100 })
    const old = join(fake, { groupInstanceId }, 5)
    const joining = join(fake, { groupInstanceId }, 5)
    await refuses(ERROR.FENCED_INSTANCE_ID, () => old)
    await fake.clock.pass(100)
    assert.equal((await joining).generationId, 1)
  })

  test('leaving by the instance id alone', async () => {
    const fake = fakeGroup()
    await sync(fake, await join(fake, { groupInstanceId }, 5))
    const names = ['another', groupInstanceId].map(id => ({ memberId: '', groupInstanceId: id }))
    assert.deepEqual(atOnce(fake.group.leave(names)), [ERROR.UNKNOWN_MEMBER_ID, ERROR.NONE])
    assert.equal(fake.group.state, 'Empty')
  })
})

test('a group goes on from its row without a rebalance', async () => {
  const before = fakeGroup()
  const [leader, follower] = await stableGroup(before)
  const fake = fakeGroup({}, before.rows.at(-1))
  heartbeat(fake, leader)
  assert.equal(await sync(fake, follower), 'second')
  assert.deepEqual(await join(fake, { memberId: follower.memberId }), follower)
  assert.equal(fake.group.state, 'Stable')
  // Members that do not come back lose their sessions.
  await fake.clock.pass(SESSION_MS)
  assert.equal(fake.group.state, 'Empty')
})
