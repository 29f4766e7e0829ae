/**
 * Goal: no request waits for more consecutive round trips between the members than the manual says.
 * Method: three brokers on a network that moves in steps (stepped-network.ts).
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock } from 'waymark/internal'
import { Broker } from '../../src/index.ts'
import { CAN_COUNT } from './stepped-network.ts'
import { survey } from './survey.ts'

const OPTIONS = { timeout: 300_000, skip: !CAN_COUNT && 'it needs Linux' }

test('each request takes its known number of round trips', OPTIONS, async t => {
  const counts = await survey(Broker, clock)
  for (const [request, trips] of Object.entries(counts))
    t.diagnostic(`${request}: ${trips.join(', ')}`)
  assert.deepEqual(counts, {
    'Produce, the first to a shard': [4, 4],
    Produce: [1, 1],
    OffsetCommit: [1, 1],
    'OffsetCommit, several topics': [2, 2],
    OffsetFetch: [1, 1],
    'OffsetFetch, stable offsets': [1, 1],
    AddPartitionsToTxn: [1, 1],
    'Produce, opening a transaction': [2, 2],
    'EndTxn, one partition': [3, 6],
    AddOffsetsToTxn: [1, 1],
    TxnOffsetCommit: [3, 4],
    'EndTxn, partitions and offsets': [3, 6],
    'Produce, opening by KIP-890': [2, 3],
    'TxnOffsetCommit, KIP-890': [3, 5],
  })
})
