/**
 * Goal: what was read from the bucket is freed when it leaves the cache, and never while a fetch or
 * an answer needs it.
 * Method: large extents and a cache for only one of them. Freed memory is overwritten.
 * @slow
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Metastore } from 'waymark'
import { release } from '../../src/memory/buffer-pool.ts'
import { sharesOf } from '../../src/memory/shares.ts'
import { clientMemoryOf } from '../../src/network/client-memory.ts'
import { RequestRoom } from '../../src/network/request-room.ts'
import { APIS } from '../../src/protocol/apis.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { fetch } from '../../src/requests/fetch.ts'
import { newBatch } from '../batches.ts'
import { newBuffers } from '../support/buffers.ts'
import { fetchAll, MIB, requestOf } from './fetches.ts'
import { newBroker, newClient, openStorage, type Storage, TOPIC_ID, withCalls } from './storage.ts'

const EXTENTS = 8

interface Filled {
  readonly broker: BrokerContext
  /** The batch of each offset, and all that GETs have returned. */
  readonly batches: Buffer[]
  readonly gotten: Uint8Array[]
}

async function fill({ store, newLogs }: Storage, batchesAnExtent: number): Promise<Filled> {
  const log = await newLogs().open(TOPIC_ID, 0)
  const batches: Buffer[] = []
  for (let i = 0; i < EXTENTS; i++) {
    const some = Array.from({ length: batchesAnExtent }, (_, k) =>
      newBatch({ value: Buffer.alloc(MIB / 2, batches.length + k) }),
    )
    await Promise.all(some.map(batch => log.append(batch)))
    batches.push(...some.map(({ bytes }) => Buffer.from(bytes)))
  }
  const gotten: Uint8Array[] = []
  const get: Metastore['objects']['get'] = async (...call) => {
    const bytes = await store.objects.get(...call)
    gotten.push(bytes)
    return bytes
  }
  const logs = newLogs({ readCacheBytesMax: 0 }, { objects: withCalls(store.objects, { get }) })
  return { broker: newBroker(store, logs, 1), batches, gotten }
}

function isFreed(bytes: Uint8Array): boolean {
  return Buffer.from(bytes.subarray(0, 16)).includes('released')
}

async function recordsAt(broker: BrokerContext, offset: number, bytes = 1): Promise<Uint8Array[]> {
  return [...(await fetchAll(broker, [{ partition: 0, offset, bytes }]))[0].records]
}

test('a piece that has left the cache is freed when its answer is sent', async () => {
  await using storage = await openStorage()
  const { broker, batches, gotten } = await fill(storage, 1)
  const [unsent] = await recordsAt(broker, 0)
  assert.equal(unsent.buffer, gotten[0].buffer)
  for (const offset of [1, 2, 3]) (await recordsAt(broker, offset)).forEach(release)
  assert.ok(batches[0].equals(unsent))
  assert.ok(
    new Set(gotten.map(({ buffer }) => buffer)).size < gotten.length,
    'memory is used again',
  )
  release(unsent)
  assert.ok(isFreed(unsent))
})

test('an answer holds its piece while half of the room for answers stays free', async () => {
  await using storage = await openStorage()
  const { broker, batches, gotten } = await fill(storage, 2)
  const memory = clientMemoryOf(
    64 * MIB,
    { ...sharesOf(64 * MIB), answerBytes: 4 * MIB },
    newBuffers(),
  )
  const answerAt = async (offset: number) => {
    const room = new RequestRoom(memory, APIS.Fetch.request.api, 0)
    const request = requestOf([{ partition: 0, offset, bytes: 1 }], {})
    const answer = await fetch.handle(broker, request, { ...newClient(11), room })
    return { room, records: answer?.responses[0].partitions[0].records[0] as Uint8Array }
  }
  const holding = await answerAt(0)
  const { buffer } = gotten[0]
  assert.equal(holding.records.buffer, buffer)
  assert.equal(memory.answers.heldBytes, buffer.byteLength + batches[0].length)
  const copying = await answerAt(4)
  assert.ok(gotten.every(piece => piece.buffer !== copying.records.buffer))
  for (const offset of [8, 10, 12, 14]) (await recordsAt(broker, offset)).forEach(release)
  assert.ok(batches[0].equals(holding.records) && batches[4].equals(copying.records))
  for (const { room, records } of [holding, copying]) {
    release(records)
    room.onRead()
  }
  assert.ok(isFreed(holding.records))
  assert.equal(memory.answers.heldBytes, 0)
})

test('an answer to read_committed holds its piece too, if nothing is left out', async () => {
  await using storage = await openStorage()
  const { broker, batches, gotten } = await fill(storage, 2)
  const memory = clientMemoryOf(64 * MIB, sharesOf(64 * MIB), newBuffers())
  const room = new RequestRoom(memory, APIS.Fetch.request.api, 0)
  const request = { ...requestOf([{ partition: 0, offset: 0, bytes: 1 }], {}), isolationLevel: 1 }
  const answer = await fetch.handle(broker, request, { ...newClient(11), room })
  const [records] = answer?.responses[0].partitions[0].records ?? []
  assert.equal(records.buffer, gotten[0].buffer)
  assert.ok(batches[0].equals(records))
  assert.equal(memory.answers.heldBytes, records.buffer.byteLength + records.length)
})

test("consumers that push out each other's pieces get their bytes", async t => {
  await using storage = await openStorage()
  const { broker, batches, gotten } = await fill(storage, 2)
  const readAhead = t.mock.method(broker.logs.backlogs, 'readAhead')
  const consume = async (from: number, bytes: number): Promise<void> => {
    const answers: Uint8Array[] = []
    for (let offset = from; offset < batches.length; ) {
      const records = await recordsAt(broker, offset, bytes)
      answers.push(Buffer.concat(records))
      records.forEach(release)
      const count = answers[answers.length - 1].length / batches[0].length
      assert.ok(count >= 1)
      offset += count
    }
    assert.ok(Buffer.concat(answers).equals(Buffer.concat(batches.slice(from))))
  }
  await Promise.all([consume(0, 1), consume(0, 3 * MIB), consume(3, 2 * MIB), consume(1, 1)])
  // A fetch does not wait for the check of the next extent, which holds that extent's piece.
  await Promise.all(readAhead.mock.calls.map(({ result }) => result))
  const inUse = new Set(gotten.filter(piece => !isFreed(piece)).map(({ buffer }) => buffer))
  assert.equal(inUse.size, 1, 'only the newest stays')
})
