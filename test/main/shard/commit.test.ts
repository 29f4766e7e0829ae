/**
 * Goal: a batch of attached threads is proposed only in the tenure of its gate.
 * Method: the worker's responses are made by hand, for a shard that only records what it is told.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { ByteReader, ByteWriter } from '../../../src/codec/bytes.ts'
import { Commit } from '../../../src/main/shard/commit.ts'
import type { ShardState } from '../../../src/main/shard/shard-state.ts'
import { JOINED_ALIGNMENT } from '../../../src/shared/threads/messages.ts'
import { tenureOf } from './tenures.ts'

const GENERATION = 4
const ROW_BATCH_VERSION = 2

function join(current: object | undefined, ofGate: object | undefined, generation = GENERATION) {
  const events: string[] = []
  const shard = {
    number: 0,
    uuid: randomUUID(),
    tenure: current,
    generation: GENERATION,
    memtables: { bytesMax: 2 ** 20, wrote: () => {} },
    sharing: { tenureOf: () => ofGate, updateGate: () => {} },
    acknowledgements: { proposed: () => events.push('proposed') },
    owner: { onLostRows: () => events.push('rebuilt') },
  } as unknown as ShardState
  const response = new ByteWriter().varint(1).varint(generation)
  while (response.length % JOINED_ALIGNMENT !== 0) response.u8(0)
  response.u8(ROW_BATCH_VERSION).raw(new Uint8Array(16)).u64(1).u32(1).u32(0)
  new Commit(shard, new Set()).joinAttached(new ByteReader(response.view(), 'response'))
  return events
}

test('rows of attached threads are proposed in the tenure of their gate, or dropped', () => {
  const [ended, current] = [tenureOf({ term: 1 }), tenureOf({ term: 2 })]
  assert.deepEqual(join(current, ended), ['rebuilt'])
  assert.deepEqual(join(current, undefined), ['rebuilt'])
  assert.deepEqual(join(undefined, undefined), ['rebuilt'])
  assert.deepEqual(join(current, current, GENERATION - 1), [])
  assert.deepEqual(join(current, current), ['proposed'])
})
