/**
 * Goal: an earlier release opens a log that ends with a closing record, and goes on in it.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Metastore } from '../../src/index.ts'
import { SILENT } from '../../src/main/base/logger.ts'
import { TP } from '../store/threads/actor.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { COMMITS, releaseOf } from './release-builds.ts'
import { optionsIn } from './stores.ts'

// The larger write fills a segment of its own, whose file grows by the record.
for (const count of [1, 30]) {
  test(`0.9.0 opens a dataDir that was closed after a write of ${count}00 kB`, async t => {
    const old = await releaseOf(COMMITS['0.9.0'])
    if (old === undefined) return t.skip('the checkout lacks the commit of 0.9.0')
    const directory = await temporaryDirectory()
    t.after(() => rm(directory, { recursive: true }))
    const warn = t.mock.fn()
    const options = { ...optionsIn(directory), shards: 1, logger: { ...SILENT, warn } }
    const value = Buffer.alloc(100_000, 7)
    const keys: string[] = []
    for (const release of [Metastore, old.Metastore, Metastore]) {
      await using store = await release.open({ ...options, durability: 'os' })
      const rows = store.records('k')
      for (const key of keys) assert.ok(value.equals((await rows.get(TP, key)) ?? Buffer.of()))
      for (let i = 0; i < count; i++) keys.push(String(keys.length))
      const puts = keys.slice(-count).map(key => ({ type: 'put' as const, key, value }))
      await rows.batch(TP, puts)
    }
    const warnings = warn.mock.calls.map(call => call.arguments[1])
    assert.doesNotMatch(warnings.join(), /torn/)
  })
}
