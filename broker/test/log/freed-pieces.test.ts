/**
 * Goal: what was read from the bucket is freed when it leaves the cache, and never while a fetch or
 * an answer needs it.
 * Method: large extents and a cache for only one of them. A freed buffer has no length.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Metastore } from 'waymark'
import { release } from '../../src/protocol/leased-memory.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { newBatch } from '../batches.ts'
import { fetchAll, MIB } from './fetches.ts'
import { newBroker, openStorage, type Storage, TOPIC_ID, withCalls } from './storage.ts'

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

async function recordsAt(broker: BrokerContext, offset: number, bytes = 1): Promise<Uint8Array[]> {
  return [...(await fetchAll(broker, [{ partition: 0, offset, bytes }]))[0].records]
}

test('a piece that has left the cache is freed when its answer is sent', async () => {
  await using storage = await openStorage()
  const { broker, batches, gotten } = await fill(storage, 1)
  const [unsent] = await recordsAt(broker, 0)
  assert.equal(unsent.buffer, gotten[0].buffer)
  for (const offset of [1, 2, 3]) (await recordsAt(broker, offset)).forEach(release)
  const isFreed = (): boolean[] => gotten.map(({ length }) => length === 0)
  assert.deepEqual(isFreed(), [false, true, true, false])
  assert.ok(batches[0].equals(unsent))
  release(unsent)
  assert.deepEqual(isFreed(), [true, true, true, false])
})

test("consumers that push out each other's pieces get their bytes", async () => {
  await using storage = await openStorage()
  const { broker, batches, gotten } = await fill(storage, 2)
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
  assert.equal(gotten.filter(({ length }) => length > 0).length, 1, 'only the newest stays')
})
