/** Goal: the members of groups get the answers of Apache Kafka in the rare cases too. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { atOnce } from '../../src/base/in-slices.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { fakeGroup, heartbeat, join, protocols, stableGroup, sync } from '../groups/fake-group.ts'
import { joinRequest, subscription } from '../kafka/sequences/groups.ts'
import { codesOf, createTopic, wire } from './broker.ts'

const { NONE, UNKNOWN_TOPIC_OR_PARTITION } = ERROR

function named({ memberId }: { memberId: string }) {
  return { memberId, groupInstanceId: null }
}

async function describeGroup(groupId: string) {
  return (await wire.ask('DescribeGroups', 5, { groups: [groupId] })).groups[0]
}

test('members that leave together cause one rebalance', async () => {
  const fake = fakeGroup()
  const [leader, follower] = await stableGroup(fake)
  const joining = join(fake, { memberId: leader.memberId })
  atOnce(fake.group.leave([named(follower), named(leader)]))
  await assert.rejects(joining, { code: ERROR.UNKNOWN_MEMBER_ID })
  // Generation 3 is the empty one.
  assert.equal((await join(fake)).generationId, 4)
})

test('a client that gives its id back causes a rebalance', async () => {
  const fake = fakeGroup()
  await stableGroup(fake)
  atOnce(fake.group.leave([named(await join(fake, {}, 4))]))
  assert.equal(fake.group.state, 'PreparingRebalance')
})

test('the first member leads, also if it starts again before the first generation', async () => {
  const fake = fakeGroup({ initialDelayMs: 1 })
  const joining = [join(fake, { groupInstanceId: 'a' }, 5), join(fake)]
  const fenced = assert.rejects(joining[0], { code: ERROR.FENCED_INSTANCE_ID })
  const again = join(fake, { groupInstanceId: 'a' }, 5)
  await Promise.all([fenced, fake.clock.pass(1)])
  const { leader, memberId } = await again
  assert.equal(leader, memberId)
})

test('a member needs a protocol that it had, and the instance id that it has', async () => {
  const fake = fakeGroup()
  const member = await join(fake)
  await sync(fake, member)
  const inconsistent = { code: ERROR.INCONSISTENT_GROUP_PROTOCOL }
  for (const memberId of [member.memberId, 'stranger']) {
    await assert.rejects(join(fake, { memberId, protocols: protocols('sticky') }), inconsistent)
  }
  const beat = (): void => heartbeat(fake, { ...member, groupInstanceId: 'nobody' })
  assert.throws(beat, { code: ERROR.UNKNOWN_MEMBER_ID })
  const hasty = join(fake, { memberId: 'stranger', sessionTimeoutMs: 1 })
  await assert.rejects(hasty, { code: ERROR.INVALID_SESSION_TIMEOUT })
})

test('the empty group id has no members, and its offsets cannot be deleted', async () => {
  const apis = ['SyncGroup', 'Heartbeat', 'LeaveGroup', 'OffsetDelete'] as const
  const answers = await Promise.all(apis.map(api => wire.ask(api, 0, { groupId: '' })))
  assert.deepEqual(codesOf(answers), new Array(4).fill(ERROR.INVALID_GROUP_ID))
})

test('from version 5 on, SyncGroup must name the protocol and its type', async () => {
  const requests = [{ protocolType: 'consumer' }, { protocolName: 'range' }]
  const answers = requests.map(one => wire.ask('SyncGroup', 5, { groupId: 'g', ...one }))
  const codes = new Array(2).fill(ERROR.INCONSISTENT_GROUP_PROTOCOL)
  assert.deepEqual(codesOf(await Promise.all(answers)), codes)
})

test('a commit names unknown partitions first, and they make no group', async () => {
  const { name } = await createTopic()
  const groupId = 'commits'
  const commit = async (version: number, generation: number, ...partitions: object[]) => {
    const request = { groupId, generationIdOrMemberEpoch: generation }
    const answer = await wire.ask('OffsetCommit', version, {
      ...request,
      topics: [{ name, partitions }],
    })
    return codesOf(answer.topics[0].partitions)
  }
  const unknown = { partitionIndex: 1 }
  assert.deepEqual(await commit(9, -1, unknown), [UNKNOWN_TOPIC_OR_PARTITION])
  assert.equal((await describeGroup(groupId)).groupState, 'Dead')
  assert.deepEqual(await commit(8, 1, {}), [ERROR.ILLEGAL_GENERATION])
  const codes = [ERROR.GROUP_ID_NOT_FOUND, UNKNOWN_TOPIC_OR_PARTITION]
  assert.deepEqual(await commit(9, 1, {}, unknown), codes)
  assert.deepEqual(await commit(9, -1, { committedMetadata: 'ü'.repeat(4096) }), [NONE])
  assert.deepEqual(await commit(9, 1, {}), [ERROR.UNKNOWN_MEMBER_ID])
})

test('a host is shown as Java prints it, and OffsetDelete names unknown partitions', async () => {
  const { name } = await createTopic()
  const groupId = 'consumers'
  await wire.ask('JoinGroup', 3, joinRequest(groupId, ['range'], subscription(name)))
  assert.equal((await describeGroup(groupId)).members[0].clientHost, '/127.0.0.1')
  const topics = [{ name, partitions: [{}, { partitionIndex: 1 }] }]
  const answer = await wire.ask('OffsetDelete', 0, { groupId, topics })
  const codes = [ERROR.GROUP_SUBSCRIBED_TO_TOPIC, UNKNOWN_TOPIC_OR_PARTITION]
  assert.deepEqual(codesOf(answer.topics[0].partitions), codes)
})

test('a group that rebalances shows its last shares, until a generation gets none', async () => {
  const request = joinRequest('shares')
  const member = { ...request, ...(await wire.ask('JoinGroup', 3, request)) }
  const { memberId } = member
  await wire.ask('SyncGroup', 3, {
    ...member,
    assignments: [{ memberId, assignment: Buffer.from('all') }],
  })
  const shareAfterJoin = async (...names: string[]): Promise<string> => {
    await wire.ask('JoinGroup', 3, { ...joinRequest('shares', names), memberId })
    return String((await describeGroup('shares')).members[0].memberAssignment)
  }
  assert.equal(await shareAfterJoin('range'), 'all')
  assert.equal(await shareAfterJoin('range', 'own'), '')
})

test('a group without members is deleted once, with the ids that it has given out', async () => {
  const request = joinRequest('deleted')
  const { memberId } = await wire.ask('JoinGroup', 4, request)
  const { results } = await wire.ask('DeleteGroups', 2, { groupsNames: ['deleted', 'deleted'] })
  assert.deepEqual(codesOf(results), [NONE])
  const { errorCode } = await wire.ask('JoinGroup', 4, { ...request, memberId })
  assert.equal(errorCode, ERROR.UNKNOWN_MEMBER_ID)
})
