/**
 * Goal: no string that one client has sent or stored breaks the answer to another.
 * Method: a whole broker gets strings at and beyond the limit, and rows as 0.3.0 could write them.
 * The client's reader refuses a long string, as Java's does.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { PartitionRecords } from 'waymark'
import { NOBODY } from '../../src/groups/consumer/heartbeats.ts'
import { memberKey, memberRow } from '../../src/groups/consumer/member-rows.ts'
import { groupKey, groupRow, groupRowsOf } from '../../src/groups/rows.ts'
import { Broker } from '../../src/index.ts'
import { APIS } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { WireReader } from '../../src/protocol/wire.ts'
import { call } from '../cluster/calls.ts'
import { describeGroup } from './consumer/calls.ts'
import { joinRequest } from './fake-group.ts'

const LIMIT = 32_767
const LONG = '€'.repeat(20_000)
const CUT = '€'.repeat(10_922)

let broker: Broker
before(async () => {
  broker = await Broker.start()
})
after(() => broker.close())

test('a string at the limit comes back whole, and a longer one closes its connection', async () => {
  const join = (groupId: string, length: number): Promise<{ errorCode: number }> => {
    const fields = { groupId, groupInstanceId: 'i', protocolType: 'x'.repeat(length) }
    return call(broker.address, 'JoinGroup', 6, joinRequest(fields))
  }
  assert.equal((await join('fits', LIMIT)).errorCode, ERROR.NONE)
  await assert.rejects(join('too long', LIMIT + 1))
  const { groups } = await call(broker.address, 'ListGroups', 2, {})
  assert.deepEqual(
    groups.map(({ groupId, protocolType }) => [groupId, protocolType.length]),
    [['fits', LIMIT]],
  )
})

test('bytes that are no UTF-8 count as they would be sent back', () => {
  const read = (length: number): string => {
    const bytes = Buffer.alloc(2 + length, 0xff)
    bytes.writeInt16BE(length)
    return APIS.FindCoordinator.request.read(new WireReader(bytes), 0).key
  }
  assert.equal(read(10_922), '\ufffd'.repeat(10_922))
  assert.throws(() => read(10_923), { name: 'ProtocolError', message: /no UTF-8/ })
})

test('longer strings in the rows of a classic group are cut, in all versions', async () => {
  const member = {
    ...{ memberId: 'm', groupInstanceId: LONG, clientId: LONG, clientHost: 'h' },
    ...{ sessionTimeoutMs: 600_000, rebalanceTimeoutMs: 600_000 },
    ...{ metadata: Buffer.alloc(0), assignment: Buffer.alloc(0) },
  }
  const row = { generation: 1, protocolType: LONG, protocol: LONG, leader: 'm', idleSince: 0 }
  const value = groupRow.encode({ ...row, members: [member] })
  assert.equal(groupRow.decode(value).protocolType, LONG)
  await (groupRowsOf(broker.store, 'old') as PartitionRecords).put(groupKey('old'), value)
  for (let version = 0; version <= 5; version++) {
    const { groups } = await call(broker.address, 'ListGroups', version, {})
    assert.equal(groups.find(({ groupId }) => groupId === 'old')?.protocolType, CUT)
    const answer = await call(broker.address, 'DescribeGroups', version, { groups: ['old'] })
    const [{ protocolData, members }] = answer.groups
    assert.deepEqual([protocolData, members[0].clientId], [CUT, CUT])
    assert.equal(members[0].groupInstanceId, version < 4 ? null : CUT)
  }
})

test('so is the name of a topic in the row of a member', async () => {
  const rows = groupRowsOf(broker.store, 'new') as PartitionRecords
  await rows.put(memberKey('new', 'm'), memberRow.encode({ ...NOBODY, topicNames: [LONG] }))
  const consumer = { assignmentEpoch: 1, state: 'Stable', memberCount: 1 }
  const row = { generation: 1, protocolType: 'consumer', protocol: 'range', leader: null }
  await rows.put(groupKey('new'), groupRow.encode({ ...row, idleSince: 0, members: [], consumer }))
  const { members } = await describeGroup(broker.address, 'new')
  assert.deepEqual(members[0].subscribedTopicNames, [CUT])
})

test('a member id does not end within a character of the instance id', async () => {
  const [groupId, groupInstanceId] = ['halves', `a${'😀'.repeat(150)}`]
  const request = joinRequest({ groupId, groupInstanceId })
  const { memberId, generationId } = await call(broker.address, 'JoinGroup', 6, request)
  const member = { groupId, groupInstanceId, memberId, generationId }
  assert.equal((await call(broker.address, 'Heartbeat', 4, member)).errorCode, ERROR.NONE)
})
