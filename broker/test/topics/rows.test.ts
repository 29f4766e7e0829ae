import assert from 'node:assert/strict'
import { test } from 'node:test'
import { producerIdRow } from '../../src/topics/producer-ids.ts'
import { brokerRow, TOPIC_STATE, topicRow, versionRow } from '../../src/topics/rows.ts'
import { checkRow } from '../golden-rows.ts'

test('the rows of the registry have the documented bytes', () => {
  checkRow(versionRow, { changes: 258 }, '01 0000000000000102 00')
  checkRow(
    topicRow,
    {
      state: TOPIC_STATE.DELETING,
      topicId: '00112233-4455-6677-8899-aabbccddeeff',
      partitions: 12,
      replicationFactor: 3,
      configs: [{ name: 'retention.ms', value: '500' }],
      createdAt: undefined,
      assignments: undefined,
      hasDefaultFactor: undefined,
    },
    '01 01 00112233445566778899aabbccddeeff 0000000c 0003' +
      '02 0d 726574656e74696f6e2e6d73 04 353030 00 00',
  )
  checkRow(
    topicRow,
    {
      state: TOPIC_STATE.ALIVE,
      topicId: '00112233-4455-6677-8899-aabbccddeeff',
      partitions: 1,
      replicationFactor: 1,
      configs: [],
      createdAt: undefined,
      assignments: undefined,
      hasDefaultFactor: true,
    },
    '01 00 00112233445566778899aabbccddeeff 00000001 0001 01 01 02 01 01',
  )
  checkRow(
    brokerRow,
    { configs: [{ name: 'num.io.threads', value: '2' }] },
    '01 02 0f 6e756d2e696f2e74687265616473 02 32 00 00',
  )
  checkRow(producerIdRow, { next: 3000 }, '01 0000000000000bb8 00')
})

test('a row of a later format is refused', () => {
  assert.throws(() => versionRow.decode(Buffer.from('02000000000000010200', 'hex')), {
    code: 'NEWER_FORMAT',
    message: /version 2 is newer than 1/,
  })
})
