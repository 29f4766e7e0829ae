/**
 * The coordinator over a metastore in memory.
 * @slow
 */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { after, afterEach, before, beforeEach, describe, test } from 'node:test'
import { Metastore, type MetastoreOptions } from 'waymark'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { atOnce } from '../../src/base/in-slices.ts'
import { GroupCoordinator } from '../../src/groups/coordinator.ts'
import type { Group } from '../../src/groups/group.ts'
import { type CommittedOffset, GroupsPartition } from '../../src/groups/groups-partition.ts'
import { readOffsets } from '../../src/groups/offset-reads.ts'
import { OffsetWrite } from '../../src/groups/offset-write.ts'
import { GROUP_ROWS, GROUPS_TOPIC_ID } from '../../src/groups/rows.ts'
import { ERROR, type ErrorCode, KafkaError } from '../../src/protocol/errors.ts'
import type { JoinGroupResponse, OffsetCommitRequest } from '../../src/protocol/messages/groups.ts'
import { fakeSettings } from './consumer/fake-topics.ts'
import { joinRequest } from './fake-group.ts'

const TOPIC_ID = randomUUID()
const DAY_MS = 86_400_000
const OPTIONS = {
  ...{ nodeId: 1, initialDelayMs: 0, sessionMs: { min: 6000, max: 1_800_000 } },
  logger: { debug() {}, info() {}, warn() {}, error() {} },
  consumers: fakeSettings(),
}
const CLIENT = { version: 3, clientId: 'client', host: '127.0.0.1' }

let options: MetastoreOptions
let store: Metastore
let groups: GroupCoordinator

before(async () => {
  const dataDir = await temporaryDirectory()
  options = { dataDir, objectStore: `memory:${randomUUID()}`, shards: 2, durability: 'os' }
})
after(() => rm(options.dataDir, { recursive: true }))

beforeEach(async () => {
  store = await Metastore.open(options)
  groups = new GroupCoordinator(store, OPTIONS)
})
afterEach(async () => {
  await groups.close()
  await store.close()
})

async function restart(): Promise<void> {
  await groups.close()
  await store.close()
  store = await Metastore.open(options)
  groups = new GroupCoordinator(store, OPTIONS)
}

async function refuses(code: ErrorCode, call: Promise<unknown>): Promise<void> {
  await assert.rejects(call, { name: 'KafkaError', code })
}

function offset(partition: number, value: number): CommittedOffset {
  return { topicId: TOPIC_ID, partition, offset: value, leaderEpoch: 3, metadata: 'note' }
}

function commitRequest(groupId: string, member?: JoinGroupResponse): OffsetCommitRequest {
  return {
    ...{ groupId, memberId: member?.memberId ?? '', groupInstanceId: null },
    ...{ generationIdOrMemberEpoch: member?.generationId ?? -1, retentionTimeMs: -1, topics: [] },
  }
}

/** Joins an empty group, and takes all partitions. */
async function consume(groupId: string): Promise<JoinGroupResponse> {
  const member = await groups.join(joinRequest({ groupId }), CLIENT)
  const { memberId, generationId } = member
  const assignments = [{ memberId, assignment: Buffer.from('all') }]
  await groups.sync({
    ...{ groupId, memberId, generationId, groupInstanceId: null, assignments },
    ...{ protocolType: null, protocolName: null },
  })
  return member
}

describe('offsets', () => {
  test('are there after a restart, and each member goes on where it was', async () => {
    const member = await consume('restart')
    await groups.commit(commitRequest('restart', member), [offset(0, 5), offset(1, 6)])
    await restart()
    assert.deepEqual(await groups.offsets('restart'), [offset(0, 5), offset(1, 6)])
    const { memberId, generationId } = member
    await groups.heartbeat({ groupId: 'restart', memberId, generationId, groupInstanceId: null })
    const group = await groups.describe('restart')
    assert.deepEqual([group?.state, group?.row.generation], ['Stable', 1])
    assert.equal(Buffer.from(group?.row.members[0].assignment ?? []).toString(), 'all')
    await groups.commit(commitRequest('restart', member), [offset(1, 7)])
    const places = [1, 2].map(partition => ({ topicId: TOPIC_ID, partition }))
    assert.deepEqual(await groups.offsets('restart', places), [offset(1, 7)])
  })

  test('a commit comes before a LeaveGroup that was sent right behind it', async () => {
    const member = await consume('order')
    const { memberId } = member
    const commit = groups.commit(commitRequest('order', member), [offset(0, 1)])
    const leave = groups.leave('order', [{ memberId, groupInstanceId: null }])
    await commit
    assert.deepEqual(await leave, [ERROR.NONE])
    assert.deepEqual(await groups.offsets('order'), [offset(0, 1)])
  })

  test('a refused commit changes nothing', async () => {
    await consume('refused')
    await refuses(ERROR.UNKNOWN_MEMBER_ID, groups.commit(commitRequest('refused'), [offset(0, 1)]))
    assert.deepEqual(await groups.offsets('refused'), [])
  })

  test('can be deleted one by one', async () => {
    await groups.commit(commitRequest('some'), [offset(0, 1), offset(1, 2)])
    await groups.deleteOffsets('some', [{ topicId: TOPIC_ID, partition: 0 }])
    assert.deepEqual(await groups.offsets('some'), [offset(1, 2)])
  })
})

describe('groups', () => {
  test('are listed, whether they are in memory or not', async () => {
    await consume('listed')
    await groups.commit(commitRequest('only offsets'), [offset(0, 1)])
    await restart()
    const listed = await groups.list()
    assert.equal(listed.get('listed')?.state, 'Stable')
    assert.equal(listed.get('only offsets')?.state, 'Empty')
    assert.equal(await groups.describe('never seen'), undefined)
    assert.equal((await groups.list()).has('never seen'), false)
  })

  test('are deleted with their offsets, but only without members', async () => {
    const { memberId } = await consume('deleted')
    await refuses(ERROR.NON_EMPTY_GROUP, groups.delete('deleted'))
    await groups.leave('deleted', [{ memberId, groupInstanceId: null }])
    const many = Array.from({ length: 2500 }, (_, i) => offset(i, i))
    await groups.commit(commitRequest('deleted'), many)
    assert.equal((await groups.offsets('deleted')).length, many.length)
    await groups.delete('deleted')
    assert.deepEqual(await groups.offsets('deleted'), [])
    await refuses(ERROR.GROUP_ID_NOT_FOUND, groups.delete('deleted'))
  })

  test('that were empty for 7 days are deleted', async () => {
    await groups.commit(commitRequest('idle'), [offset(0, 1)])
    await consume('in use')
    const now = Date.now()
    await groups.deleteIdle(now + 6.9 * DAY_MS)
    assert.deepEqual(await groups.offsets('idle'), [offset(0, 1)])
    await groups.deleteIdle(now + 7.1 * DAY_MS)
    assert.deepEqual(await groups.offsets('idle'), [])
    const ids = [...(await groups.list()).keys()]
    assert.equal(ids.includes('idle'), false)
    assert.equal(ids.includes('in use'), true)
  })

  test('an id that is too long is refused', async () => {
    await refuses(ERROR.INVALID_GROUP_ID, groups.offsets('g'.repeat(1025)))
    await refuses(ERROR.INVALID_GROUP_ID, groups.join(joinRequest({ groupId: '' }), CLIENT))
    await groups.commit(commitRequest('g'.repeat(1024)), [offset(0, 1)])
  })
})

/** @param term default: the one in which the store leads */
function newPartition(number: number, term?: number): GroupsPartition {
  const place = store.partition(GROUPS_TOPIC_ID, number)
  return new GroupsPartition(place, term ?? store.leaderOf(place.shard)?.term ?? 0, OPTIONS)
}

test('a group that leaves the memory goes on from its row', async () => {
  const partition = newPartition(1)
  const joinAndLeave = async (): Promise<number> => {
    const { memberId, generationId } = await partition.use('g', group =>
      (group as Group).join(joinRequest(), CLIENT),
    )
    await partition.use('g', group =>
      atOnce((group as Group).leave([{ memberId, groupInstanceId: null }])),
    )
    return generationId
  }
  assert.equal(await joinAndLeave(), 1)
  partition.forgetIdle()
  assert.equal(await partition.use('g', group => group.isStored), true)
  assert.equal(await joinAndLeave(), 3)
  await partition.use('g', group => (group as Group).join(joinRequest(), CLIENT))
  partition.forgetIdle()
  assert.equal(await partition.use('g', group => group.state), 'CompletingRebalance')
  await partition.drop(new KafkaError(ERROR.NOT_COORDINATOR, 'the test ends'))
})

test('assignments that do not fit into a row are refused', async () => {
  const groupId = 'large'
  const { memberId, generationId } = await groups.join(joinRequest({ groupId }), CLIENT)
  const assignments = [{ memberId, assignment: Buffer.alloc(2 ** 20) }]
  const request = { groupId, memberId, generationId, groupInstanceId: null, assignments }
  const syncing = groups.sync({ ...request, protocolType: null, protocolName: null })
  await refuses(ERROR.GROUP_MAX_SIZE_REACHED, syncing)
})

describe('which broker coordinates', () => {
  test('calls that wait are answered when this broker does not lead any more', async () => {
    assert.equal(groups.coordinatorOf('moved'), 1)
    await consume('moved')
    const joining = refuses(
      ERROR.NOT_COORDINATOR,
      groups.join(joinRequest({ groupId: 'moved' }), CLIENT),
    )
    // Lets the call reach the group.
    assert.equal((await groups.describe('moved'))?.state, 'PreparingRebalance')
    await store.close()
    await joining
    assert.equal(groups.coordinatorOf('moved'), undefined)
    await refuses(ERROR.NOT_COORDINATOR, groups.describe('moved'))
    await refuses(ERROR.COORDINATOR_NOT_AVAILABLE, groups.offsets('moved'))
  })

  test('calls that wait are answered when the broker closes', async () => {
    await consume('closed')
    const joining = refuses(
      ERROR.NOT_COORDINATOR,
      groups.join(joinRequest({ groupId: 'closed' }), CLIENT),
    )
    assert.equal((await groups.describe('closed'))?.state, 'PreparingRebalance')
    await groups.close()
    await joining
    await refuses(ERROR.NOT_COORDINATOR, groups.describe('closed'))
  })

  test('a former coordinator cannot write any more', async () => {
    const request = commitRequest('fenced')
    const commit = (partition: GroupsPartition, value: number): Promise<void> =>
      partition.use('fenced', async group => {
        group.checkCommit(request)
        await partition.commit(
          'fenced',
          group,
          atOnce(OffsetWrite.of('fenced', [offset(0, value)])),
        )
      })
    const first = newPartition(0)
    await commit(first, 1)
    await restart()
    const next = newPartition(0)
    const former = newPartition(0, first.fence.term)
    await commit(next, 2)
    await refuses(ERROR.NOT_COORDINATOR, commit(former, 3))
    assert.ok(former.isDropped)
    const rows = store.partition(GROUPS_TOPIC_ID, 0).records(GROUP_ROWS)
    const found = await readOffsets(rows, { groupId: 'fenced' }, () => undefined)
    assert.deepEqual(found, [offset(0, 2)])
  })
})
