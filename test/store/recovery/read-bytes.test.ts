/**
 * Goal: the log is read back at the cost of the wanted entries, however many shards share it.
 * Method: small entries of many shards are interleaved. Counts what this thread reads from files.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { open, readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore } from '../../../src/index.ts'
import { directoryInMemory } from '../../support/temporary-directory.ts'

interface Reads {
  readonly calls: readonly { readonly arguments: readonly unknown[] }[]
  resetCalls(): void
}

const SHARDS = 32
const ROUNDS = 60
const VALUE = new Uint8Array(1000)
const TAIL_INTERVAL_MS = 50

test('recovery reads the log twice, the tail once, and an idle store not at all', async t => {
  const dataDir = await directoryInMemory()
  t.after(() => rm(dataDir, { recursive: true }))
  const options = { dataDir, objectStore: `memory:${randomUUID()}`, shards: SHARDS, workers: 1 }
  const topicId = randomUUID()
  const first = await Metastore.open({ ...options, tailIntervalMs: null })
  const shards = first.shardsOfTopic(topicId, 100 * SHARDS)
  const all = [...new Set(shards)].map(shard => ({ topicId, partition: shards.indexOf(shard) }))
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(all.map(tp => first.records('r').put(tp, `${round}`, VALUE)))
  }
  const { rowBytes } = (await first.status()).storage
  await first.close()
  let fileBytes = 0
  for (const name of await readdir(join(dataDir, 'log'))) {
    fileBytes += (await stat(join(dataDir, 'log', name))).size
  }

  const handle = await open(import.meta.filename)
  await handle.close()
  const whole = t.mock.method(Object.getPrototypeOf(handle), 'read').mock
  const single = t.mock.method(fs, 'readSync').mock
  /** The bytes that were asked for since the last call. */
  const taken = (reads: Reads, lengthAt: number): number => {
    const lengths = reads.calls.map(call => call.arguments[lengthAt] as number)
    reads.resetCalls()
    return lengths.reduce((sum, length) => sum + length, 0)
  }

  const second = await Metastore.open({ ...options, tailIntervalMs: null })
  const values = await Promise.all(all.map(tp => second.records('r').get(tp, `${ROUNDS - 1}`)))
  await second.close()
  assert.ok(values.every(value => value?.length === VALUE.length))
  assert.ok(taken(whole, 2) <= fileBytes)
  const replayed = taken(single, 3) / rowBytes
  assert.ok(replayed >= 1 && replayed < 1.25, `${replayed} bytes were read for a byte of rows`)

  await using third = await Metastore.open({ ...options, tailIntervalMs: TAIL_INTERVAL_MS })
  await third.shipTail()
  const ratio = taken(single, 3) / rowBytes
  assert.ok(ratio < 2.5, `recovery and the tail have read ${ratio} bytes for a byte of rows`)
  taken(whole, 2)
  await sleep(4 * TAIL_INTERVAL_MS)
  assert.equal(taken(single, 3) + taken(whole, 2), 0)
})
