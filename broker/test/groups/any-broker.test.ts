/**
 * Goal: every broker answers OffsetFetch as the group's coordinator does.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { RecordStore } from '../../../src/main/api/record-store.ts'
import { Broker } from '../../src/index.ts'
import { APIS } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { call, commit, groupAt, TIMEOUT } from '../cluster/calls.ts'
import { WireProducer } from '../transactions/calls.ts'
import { twoMembers } from './consumer/calls.ts'
import { settle } from './consumer/consumer-member.ts'

/** More partitions than the metastore reads at a time. */
const WIDE = Array.from({ length: 1100 }, (_, i) => i)

const cluster = await Broker.startCluster({
  topics: { t: { partitions: 2 }, wide: { partitions: WIDE.length } },
  acls: { allowIfNoAcls: true },
  // The groups stay where the tests have found them.
  metastore: { cluster: { electionTimeoutMs: 10_000 } },
})
after(() => cluster.close())
const { addresses } = cluster
const topics = [{ name: 't', partitionIndexes: [0] }]

interface Asked {
  readonly groupId: string
  readonly memberId?: string
  readonly memberEpoch?: number
}

/** For each group its offset of partition 0, or else the name of its error. */
async function fetchAt(address: string, version: number, asked: Asked[], requireStable = false) {
  const groups = asked.map(group => ({ ...group, topics }))
  const request = version < 8 ? groups[0] : { groups }
  const answer = await call(address, 'OffsetFetch', version, { ...request, requireStable })
  return (version < 8 ? [answer] : answer.groups).map(group => {
    const found = group.topics[0]?.partitions[0]
    const code = group.errorCode || found.errorCode
    return code ? Object.entries(ERROR).find(one => one[1] === code)?.[0] : found.committedOffset
  })
}

async function expectAtAll(
  expected: (number | string)[],
  ...[version, asked, requireStable]: [number, Asked[], boolean?]
): Promise<void> {
  for (const address of addresses) {
    let found: Awaited<ReturnType<typeof fetchAt>>
    // A busy broker may give up, and clients then ask again.
    do found = await fetchAt(address, version, asked, requireStable)
    while (found.includes('COORDINATOR_LOAD_IN_PROGRESS'))
    assert.deepEqual(found, expected, `version ${version}`)
  }
}

test('in each version, and for groups of several coordinators', TIMEOUT, async () => {
  const groups: Asked[] = []
  for (const id of [1, 2, 3]) {
    const groupId = await groupAt(cluster, id, 'plain')
    assert.equal(await commit(addresses[id - 1], groupId, 't', id), ERROR.NONE)
    groups.push({ groupId })
  }
  const [least, greatest] = APIS.OffsetFetch.request.versions
  for (let version = least; version <= greatest; version++) {
    await expectAtAll(version < 8 ? [1] : [1, 2, 3], version, groups)
  }
  await expectAtAll([-1, 'INVALID_GROUP_ID'], 8, [
    { groupId: 'new' },
    { groupId: 'g'.repeat(5000) },
  ])
})

test('an offset that a transaction holds is not stable', TIMEOUT, async () => {
  const asked = [{ groupId: 'held' }]
  using producer = await WireProducer.start(addresses[0])
  await producer.consume('held', 't', 5)
  await expectAtAll(['UNSTABLE_OFFSET_COMMIT'], 7, asked, true)
  await expectAtAll([-1], 7, asked)
  await producer.surely(() => producer.end(true))
  await producer.reaches('CompleteCommit')
  await expectAtAll([5], 7, asked, true)
})

test('a member of the consumer protocol needs its present epoch', TIMEOUT, async () => {
  const groupId = 'members'
  const members = twoMembers(addresses[(await cluster.coordinatorOf(groupId)) - 1], { groupId })
  await settle(...members)
  const { epoch } = members[0]
  const as = (memberId: string, memberEpoch: number) => [{ groupId, memberId, memberEpoch }]
  await expectAtAll([-1], 9, as('a', epoch))
  await expectAtAll(['STALE_MEMBER_EPOCH'], 9, as('a', epoch - 1))
  await expectAtAll(['UNKNOWN_MEMBER_ID'], 9, as('c'.repeat(5000), epoch))
  await members[0].beat({ memberEpoch: -1 })
  await expectAtAll(['UNKNOWN_MEMBER_ID'], 9, as('a', epoch))
})

test('a commit between the parts of a wide read is seen wholly or not at all', TIMEOUT, async t => {
  const groupId = await groupAt(cluster, 1, 'wide')
  let committedOffset = 0
  const commitAll = async (): Promise<void> => {
    committedOffset++
    const partitions = WIDE.map(partitionIndex => ({ partitionIndex, committedOffset }))
    const request = { groupId, generationIdOrMemberEpoch: -1, retentionTimeMs: -1 }
    const topics = [{ name: 'wide', partitions }]
    const answer = await call(addresses[0], 'OffsetCommit', 8, { ...request, topics })
    assert.equal(answer.topics[0].partitions[0].errorCode, ERROR.NONE)
  }
  await commitAll()

  // So many of the next wide reads meet a commit after their first part.
  let races = 0
  let racing: Promise<void> | undefined
  const race = async (): Promise<void> => {
    if (races-- > 0) racing = commitAll()
    await racing
  }
  const calls = RecordStore.prototype
  const { getMany, page } = calls
  t.mock.method(
    calls,
    'getMany',
    async function (this: RecordStore, ...given: Parameters<typeof getMany>) {
      const values = await getMany.apply(this, given)
      if (values.length > 1000) await race()
      return values
    },
  )
  t.mock.method(
    calls,
    'page',
    async function (this: RecordStore, ...given: Parameters<typeof page>) {
      const rows = await page.apply(this, given)
      if (!rows.isEnd) await race()
      return rows
    },
  )

  for (const topics of [[{ name: 'wide', partitionIndexes: WIDE }], null]) {
    // The coordinator answers however many commits come, and a follower when they pause.
    for (const [address, count] of [
      [addresses[0], 9],
      [addresses[1], 1],
    ] as const) {
      const before = committedOffset
      races = count
      const ask = () => call(address, 'OffsetFetch', 7, { groupId, topics })
      let answer = await ask()
      while (answer.errorCode === ERROR.COORDINATOR_LOAD_IN_PROGRESS) answer = await ask()
      await racing
      const offsets = answer.topics[0].partitions.map(one => one.committedOffset)
      assert.deepEqual([offsets.length, new Set(offsets).size], [WIDE.length, 1])
      assert.deepEqual([offsets[0] >= before, committedOffset], [true, before + 1])
    }
  }
})

test('the ACLs of a group hold', TIMEOUT, async () => {
  const [GROUP, LITERAL, DESCRIBE, ALLOW] = [3, 3, 8, 3]
  const resource = { resourceType: GROUP, resourceName: 'secret', resourcePatternType: LITERAL }
  const entry = { principal: 'User:other', host: '*', operation: DESCRIBE, permissionType: ALLOW }
  await call(addresses[0], 'CreateAcls', 2, { creations: [{ ...resource, ...entry }] })
  const asked = [{ groupId: 'secret' }, { groupId: 'open' }]
  await expectAtAll(['GROUP_AUTHORIZATION_FAILED', -1], 8, asked)
})
