/**
 * Goal: every example in a doc comment of the store runs, and prints what its comments say.
 * Method: each one is the body of a function, and gets the store and the partition that the comment
 * of Metastore describes.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { format } from 'node:util'
import { runInThisContext } from 'node:vm'
import { Metastore, MetastoreError, type TopicPartition } from '../../../src/index.ts'
import { projectRoot } from '../../support/project-root.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const EXAMPLE = /@example\n +\* ```ts\n([\s\S]*?) +\* ```\n[\s\S]*?\*\/\n[^(\n]*?(\w+)\(/g

const sources = readdirSync(join(projectRoot, 'src'), { recursive: true, encoding: 'utf8' })
  .filter(file => file.endsWith('.ts'))
  .map(file => readFileSync(join(projectRoot, 'src', file), 'utf8'))
  .join('\n')
const examples = [...sources.matchAll(EXAMPLE)].map(([, lines, call]) => ({
  call,
  code: lines.replace(/^ +\* ?/gm, ''),
}))

const directory = await temporaryDirectory()
// The example of open() has relative paths.
process.chdir(directory)
const store = await Metastore.open({ dataDir: 'given', objectStore: 'memory:examples', shards: 1 })
after(async () => {
  await store.close()
  process.chdir(projectRoot)
  await rm(directory, { recursive: true })
})

async function partitionWithTwoExtents(): Promise<TopicPartition> {
  const topicPartition = { topicId: randomUUID(), partition: 0 }
  for (const maxTimestamp of [1000, 2000]) {
    const objectId = await store.newObjectId(topicPartition)
    await store.objects.put(objectId, new Uint8Array(4096))
    const batch = { topicPartition, recordCount: 100, position: 0, sizeBytes: 4096, maxTimestamp }
    await store.append({ objectId, sizeBytes: 4096, batches: [batch] })
  }
  return topicPartition
}

test('the ten most used calls have an example, and no example is left out', () => {
  const calls = examples.map(({ call }) => call)
  const mostUsed = [
    ...['open', 'newObjectId', 'append', 'planFetch', 'addObjects', 'getOffsets'],
    ...['findByOffset', 'findByTimestamp', 'setStartOffset', 'records'],
  ]
  for (const call of mostUsed) assert.ok(calls.includes(call), `${call}() has no example`)
  assert.equal(examples.length, sources.split('@example').length - 1)
})

for (const { call, code } of examples) {
  test(`the example of ${call}() prints what it says`, async () => {
    const expected = [...code.matchAll(/^console\.log\(.*\) \/\/ (.*)$/gm)].map(found => found[1])
    assert.notDeepEqual(expected, [])
    const printed: string[] = []
    const console = { log: (...values: unknown[]) => printed.push(format(...values)) }
    const orders = await partitionWithTwoExtents()
    const given = { Metastore, MetastoreError, store, orders, console }
    // The inner block lets an example declare a store of its own.
    await runInThisContext(`async ({ ${Object.keys(given)} }) => {{\n${code}}}`)(given)
    assert.deepEqual(printed, expected)
  })
}
