/** Goal: the rows of transactions keep the bytes that docs/inside/broker.md describes. */
import { test } from 'node:test'
import { holdRow } from '../../src/groups/rows.ts'
import { dueRow, noticeRow, transactionRow, USED } from '../../src/transactions/rows.ts'
import { checkRow } from '../golden-rows.ts'

const topicId = '00112233-4455-6677-8899-aabbccddeeff'
const ID = topicId.replaceAll('-', '')
const topics = [{ topicId, partitions: [3] }]
const TOPICS = `02 ${ID} 02 00000003 00`
const offset = { topicId, partition: 1, offset: 9, leaderEpoch: -1, metadata: 'm', time: 8 }
const groups = [{ groupId: 'g', offsets: [offset] }]
const GROUPS = `02 0267 02 ${ID} 00000001 0000000000000009 ffffffff 026d 0000000000000008 00 00`

test('the rows of transactions have their bytes', () => {
  const previous = { producerId: 7, producerEpoch: 1 }
  checkRow(
    transactionRow,
    {
      ...{ producerId: 7, producerEpoch: 2, previous, timeoutMs: 60_000, state: 2, number: 5 },
      ...{ startedAt: 16, changedAt: 17, topics, groups },
      ended: { ...previous, markerEpoch: 2, isCommit: true, by: 0 },
    },
    `01 0000000000000007 0002 0000000000000007 0001 00 0000ea60 02 00000005
     0000000000000010 0000000000000011 0000000000000007 0001 0002 01 00 00 ${TOPICS} ${GROUPS} 00`,
  )
  checkRow(USED.format, { since: 16 }, '01 0000000000000010 00')
  const [due, dueBytes] = [{ startedAt: 16, deadline: 32 }, '01 0000000000000010 0000000000000020']
  checkRow(dueRow, { ...due, ageMs: undefined }, `${dueBytes} 00`)
  checkRow(dueRow, { ...due, ageMs: 5 }, `${dueBytes} 01 00 08 0000000000000005`)
  checkRow(
    noticeRow,
    { producerId: 7, producerEpoch: 2, number: 5, isCommit: true, topics, groups },
    `01 0000000000000007 0002 00000005 01 ${TOPICS} ${GROUPS} 00`,
  )
  checkRow(
    holdRow,
    { transactionalId: 't', producerId: 7, number: 5, time: 8, topics },
    `01 0274 0000000000000007 00000005 0000000000000008 ${TOPICS} 00`,
  )
})
