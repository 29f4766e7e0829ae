/**
 * Goal: the way back to 0.4.0 is open for a log whose segments lie over leftovers. Method: large
 * records until the newest segment is such a one; then each release opens what the other has left.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { LOG_OVER_LEFTOVERS } from '../../src/codec/log/log-format.ts'
import type { Metastore } from '../../src/index.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { COMMITS, releaseOf, thisRelease } from './release-builds.ts'

const TP = { topicId: randomUUID(), partition: 0 }
const KIND_AT = 9
const SILENT = { debug() {}, info() {}, warn() {}, error() {} }

async function endsOverLeftovers(dataDir: string): Promise<boolean> {
  const names = await readdir(dataDir, { recursive: true })
  const newest = names
    .filter(name => name.endsWith('.log'))
    .sort()
    .at(-1) as string
  await using file = await open(join(dataDir, newest))
  const { buffer } = await file.read(Buffer.alloc(KIND_AT + 1), 0, KIND_AT + 1, 0)
  return buffer[KIND_AT] === LOG_OVER_LEFTOVERS
}

test('0.4.0 has every write of a segment whose file was used before', async t => {
  const [old, own] = [await releaseOf(COMMITS['0.4.0']), await thisRelease()]
  if (old === undefined) return t.skip('the checkout lacks the commit of 0.4.0')
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const options = {
    ...{ dataDir: join(directory, 'data'), objectStore: `file:${directory}/bucket` },
    ...{ shards: 1, workers: 1, tailIntervalMs: null, logger: SILENT },
  }
  const values: Buffer[] = []
  const write = async (store: Metastore, sizeBytes: number) => {
    values.push(randomBytes(sizeBytes))
    await store.records('k').put(TP, `${values.length - 1}`, values[values.length - 1])
  }

  await using first = await own.Metastore.open({ ...options, dataFormatMax: 3 })
  do {
    assert.ok(values.length < 200, 'no file is used again')
    await first.flush()
    for (let i = 0; i < 4; i++) await write(first, 1_000_000)
  } while (!(await endsOverLeftovers(options.dataDir)))
  await write(first, 10)
  await first.close({ abrupt: true })

  for (const release of [old, own]) {
    await using store = await release.Metastore.open(options)
    for (const [key, value] of values.entries()) {
      assert.ok(value.equals((await store.records('k').get(TP, `${key}`)) as Uint8Array), `${key}`)
    }
    await write(store, 1000)
    await store.close({ abrupt: true })
  }
})
