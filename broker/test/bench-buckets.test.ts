/**
 * Goal: the benchmark of buckets keeps working, and its events compress about as real ones do.
 * Method: it runs in its small mode, in which it checks each offset, batch and row.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { eventBatches } from '../bench/buckets/events.ts'
import type { Figure } from '../bench/buckets/figures.ts'

const PROGRAM = fileURLToPath(new URL('../bench/buckets/buckets.js', import.meta.url))

test('each load gets its figures', async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const json = join(directory, 'figures.json')
  const args = [PROGRAM, '--small', '--codecs', 'lz4', '--json', json]
  await promisify(execFile)(process.execPath, args, { timeout: 120_000 })
  const { figures } = JSON.parse(await readFile(json, 'utf8')) as { figures: Figure[] }
  assert.deepEqual(
    figures.map(({ load }) => load),
    ['produce', 'backlog', 'flush', 'lookups'],
  )
  for (const { cpuUs, ratio } of figures) {
    assert.equal(ratio, 1)
    assert.ok(process.platform !== 'linux' || (cpuUs.main > 0 && cpuUs.io > 0))
  }
})

test('events shrink to between a half and a sixth', () => {
  for (const codec of ['lz4', 'gzip'] as const) {
    const [{ bytes, eventBytes }] = eventBatches(codec, 1, 400)
    const ratio = eventBytes / bytes.length
    assert.ok(ratio > 2 && ratio < 6, `${codec}: ${ratio}`)
  }
})
