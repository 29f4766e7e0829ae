/**
 * Goal: the example for broker authors loses no acknowledged record, and needs only the public API.
 * Method: runs it as it is; then its writer and its restore on one node, with a failed upload.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { RUN_OBJECTS, read, Writer } from '../../../examples/small-log/log.ts'
import { adoptLastRun } from '../../../examples/small-log/restore.ts'
import { Metastore } from '../../../src/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { TestBucket } from '../../support/test-bucket.ts'

const COMPILED = join(import.meta.dirname, '../../../examples/small-log')
const SOURCES = join(COMPILED, '../../../examples/small-log')

test('the log outlives its leader, and then all disks', { timeout: 120_000 }, async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const env = { ...process.env, TMPDIR: directory }
  const program = join(COMPILED, 'small-log.js')
  const { stdout } = await promisify(execFile)(process.execPath, [program], { env })
  const offsets = [...stdout.matchAll(/^acknowledged at offset (\d+)/gm)].map(found => found[1])
  assert.deepEqual(offsets, ['0', '2', '3', '4'])
  assert.match(stdout, /^the new leader reads: one two three four five six$/m)
  // An election in between begins a run, which ships "four".
  assert.match(stdout, /^the restored metadata has: one two three( four)?$/m)
  assert.match(stdout, /^after the adoption it has: one two three four five six$/m)
  assert.deepEqual(readdirSync(directory), [])
})

test('a restore adopts the last of several runs, once; an old term appends nothing', async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const bucket = new TestBucket()
  const options = { objectStore: bucket, shards: 1, tailIntervalMs: 3_600_000 }
  const topicId = randomUUID()
  await using source = await Metastore.open({ ...options, dataDir: join(directory, 'source') })
  const term = source.leaderOf(0)?.term ?? assert.fail('no leader')
  const writer = new Writer(source, source.partition(topicId, 0), term)
  const acknowledged: string[] = []
  const append = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const record = `record ${acknowledged.length}`
      assert.equal(await writer.append([record]), acknowledged.length)
      acknowledged.push(record)
    }
  }
  await append(RUN_OBJECTS + 1)
  // The object is stored, and its writer does not learn that.
  const failing = bucket.fail({ method: 'put', key: 'object/', after: true })
  await assert.rejects(writer.append(['never acknowledged']), { code: 'UNAVAILABLE' })
  failing.end()
  await append(1)
  await source.shipTail()
  await append(2)
  const outdated = new Writer(source, source.partition(topicId, 0), term + 1)
  await assert.rejects(outdated.append(['of another term']), { code: 'CONFLICT' })
  await source.close({ abrupt: true })

  await using store = await Metastore.restore({
    ...options,
    dataDir: join(directory, 'restored'),
    from: { clusterId: source.clusterId, at: 'latest' },
  })
  const log = store.partition(topicId, 0)
  assert.deepEqual(await read(store, log, 0), acknowledged.slice(0, -2))
  assert.equal(await adoptLastRun(store, log), 2)
  assert.equal(await adoptLastRun(store, log), 0)
  assert.deepEqual(await read(store, log, 0), acknowledged)
})

test('the example imports only the public API', () => {
  const texts = readdirSync(SOURCES).map(file => readFileSync(join(SOURCES, file), 'utf8'))
  const imported = [...texts.join('\n').matchAll(/ from '(?!node:|\.\/)(.+)'/g)]
  assert.deepEqual([...new Set(imported.map(found => found[1]))], ['../../src/index.ts'])
})
