import assert from 'node:assert/strict'
import { test } from 'node:test'
import { murmur2 } from 'waymark/internal'
import { memberKey, memberRow } from '../../src/groups/consumer/member-rows.ts'
import {
  groupKey,
  groupOfKey,
  groupRow,
  offsetKey,
  offsetKeys,
  offsetKeysIn,
  offsetRow,
  partitionOfGroup,
  partitionOfOffsetKey,
} from '../../src/groups/rows.ts'
import { GROUP_CONFIGS_TABLE } from '../../src/topics/group-configs.ts'
import { checkRow } from '../golden-rows.ts'

const TOPIC_ID = '00112233-4455-6677-8899-aabbccddeeff'
const NO_TAGS = { consumer: undefined, emptySince: undefined }

test('the rows have the bytes that docs/inside/broker.md describes', () => {
  const offset = { offset: 2 ** 40, leaderEpoch: -1, metadata: 'm', time: 1_700_000_000_000 }
  checkRow(
    offsetRow,
    { ...offset, expiresAt: undefined },
    '01 0000010000000000 ffffffff 02 6d 0000018bcfe56800 00',
  )
  checkRow(
    offsetRow,
    { ...offset, expiresAt: 1_700_000_000_001 },
    '01 0000010000000000 ffffffff 02 6d 0000018bcfe56800 01 00 08 0000018bcfe56801',
  )
  const member = {
    ...{ memberId: 'm-1', groupInstanceId: null, clientId: 'c', clientHost: 'h' },
    ...{ sessionTimeoutMs: 6000, rebalanceTimeoutMs: 60_000 },
    ...{ metadata: Buffer.from([1, 2]), assignment: Buffer.from([3]) },
  }
  const group = { generation: 5, protocolType: 'consumer', protocol: 'range', leader: 'm-1' }
  checkRow(
    groupRow,
    { ...group, idleSince: 1_700_000_000_000, members: [member], ...NO_TAGS },
    `01 00000005 09 636f6e73756d6572 06 72616e6765 04 6d2d31 0000018bcfe56800
     02 04 6d2d31 00 02 63 02 68 00001770 0000ea60 03 0102 02 03 00
     00`,
  )
  checkRow(
    groupRow,
    {
      ...{ generation: 0, protocolType: '', protocol: null, leader: null },
      idleSince: 1,
      members: [],
      ...NO_TAGS,
    },
    '01 00000000 01 00 00 0000000000000001 01 00',
  )
  checkRow(
    groupRow,
    {
      ...group,
      protocol: null,
      leader: null,
      idleSince: 2,
      members: [],
      ...NO_TAGS,
      emptySince: 1,
    },
    '01 00000005 09 636f6e73756d6572 00 00 0000000000000002 01 01 01 08 0000000000000001',
  )
})

test('the rows of the consumer protocol have the bytes that the manual describes', () => {
  checkRow(
    groupRow,
    {
      ...{ generation: 5, protocolType: 'consumer', protocol: 'range', leader: null },
      ...{ idleSince: 1, members: [], emptySince: undefined },
      consumer: { assignmentEpoch: 4, state: 'Assigning', memberCount: 2 },
    },
    `01 00000005 09 636f6e73756d6572 06 72616e6765 00 0000000000000001 01
     01 00 13 00000004 0a 41737369676e696e67 00000002 00`,
  )
  const id = TOPIC_ID.replaceAll('-', '')
  checkRow(
    memberRow,
    {
      ...{ epoch: 3, previousEpoch: 2, instanceId: 'i', rackId: null, clientId: 'c', host: 'h' },
      ...{ principal: 'p', rebalanceTimeoutMs: 60_000, topicNames: ['t'], pattern: 'u+' },
      ...{ assignor: null, target: [{ topicId: TOPIC_ID, partitions: [0, 7] }] },
      assigned: [{ topicId: TOPIC_ID, partitions: [0], epochs: [2] }],
      revoking: [{ topicId: TOPIC_ID, partitions: [1], epochs: [3] }],
    },
    `01 00000003 00000002 02 69 00 02 63 02 68 02 70 0000ea60 02 02 74 03 752b 00
     02 ${id} 03 00000000 00000007 00
     02 ${id} 02 00000000 02 00000002 00
     02 ${id} 02 00000001 02 00000003 00
     00`,
  )
  checkRow(
    GROUP_CONFIGS_TABLE.format,
    { configs: [{ name: 'n', value: 'v' }] },
    '01 02 02 6e 02 76 00 00',
  )
  assert.equal(memberKey('g', 'm').toString('latin1'), 'member/\x00\x01gm')
})

test('the keys of offsets', () => {
  const key = offsetKey('gé', TOPIC_ID, 258)
  const hex = '6f66667365742f 0003 67c3a9 00112233445566778899aabbccddeeff 00000102'
  assert.equal(key.toString('hex'), hex.replaceAll(' ', ''))
  assert.deepEqual(partitionOfOffsetKey(key), { topicId: TOPIC_ID, partition: 258 })
  assert.equal(groupOfKey(Buffer.from(groupKey('gé'))), 'gé')
})

test('the range of a group has all its offsets, and none of other groups', () => {
  const { gte, lte } = offsetKeys('g')
  const isIn = (key: Buffer): boolean => gte.compare(key) <= 0 && key.compare(lte) <= 0
  assert.ok(isIn(offsetKey('g', TOPIC_ID, 0)))
  assert.ok(isIn(offsetKey('g', 'ffffffff-ffff-ffff-ffff-ffffffffffff', 2 ** 31 - 1)))
  for (const other of ['', 'f', 'h', 'g-', 'gg']) assert.ok(!isIn(offsetKey(other, TOPIC_ID, 0)))
})

test('murmur2 is that of Kafka', () => {
  // From the tests of Kafka's own.
  const cases = {
    '21': -973932308,
    foobar: -790332482,
    'a-little-bit-long-string': -985981536,
    'a-little-bit-longer-string': -1486304829,
    lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8: -58897971,
    abc: 479470107,
  }
  for (const [text, hash] of Object.entries(cases))
    assert.equal(murmur2(Buffer.from(text)) | 0, hash)
  assert.equal(partitionOfGroup('abc'), 479470107 % 64)
})

test('the keys of many offsets are those of each one', () => {
  const other = TOPIC_ID.replace('00', 'ff')
  const topicIds = [TOPIC_ID, TOPIC_ID, other, other, other, TOPIC_ID]
  const places = topicIds.map((topicId, i) => ({ topicId, partition: 70_000 * (5 - i) }))
  assert.deepEqual(
    places.map(offsetKeysIn('grüppe')),
    places.map(({ topicId, partition }) => offsetKey('grüppe', topicId, partition)),
  )
})
