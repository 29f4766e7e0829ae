/**
 * Goal: a million producers take no memory beyond the memtables and caches, and all are remembered.
 * Method: the heaps of all threads are limited to less than an object for each producer would take.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'

const HEAP_MIB = 48
const url = (file: string): string => JSON.stringify(new URL(file, import.meta.url).href)
const PROGRAM = `
  const { openStore, TP } = await import(${url('../threads/actor.js')})
  const { append, by, partitionOf, requestOf } = await import(${url('calls.js')})
  const caches = { memtableBytesMax: 8 << 20, blockCacheBytesMax: 4 << 20, overload: 'wait' }
  const own = await openStore(caches)
  const batchOf = (id, sequence) => ({ ...by(id, 0, sequence), topicPartition: partitionOf(id % 10) })
  for (let first = 0; first < 1e6; first += 2000) {
    const batches = Array.from({ length: 2000 }, (_, i) => batchOf(first + i, 0))
    batches.sort((a, b) => a.topicPartition.partition - b.topicPartition.partition)
    await own.store.append(requestOf(await own.store.newObjectId(TP), batches), { timeoutMs: 600000 })
  }
  const sample = Array.from({ length: 200 }, (_, i) => batchOf(4999 * i, 0))
  const duplicates = (await append(own.store, ...sample)).filter(one => /^duplicate/.test(one))
  console.log(duplicates.length, (await own.store.getSize(TP)).extentCount)
  await own[Symbol.asyncDispose]()
`

test('a million producers fit into small heaps', async () => {
  const flags = [`--max-old-space-size=${HEAP_MIB}`, '--input-type=module', '--eval', PROGRAM]
  const { stdout } = await promisify(execFile)(process.execPath, flags)
  assert.equal(stdout.trim(), '200 500')
})
