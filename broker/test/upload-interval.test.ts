/** The default of uploadIntervalMs follows the bucket, whoever opens the metastore. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Metastore, type MetastoreOptions } from 'waymark'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { TestBucket } from '../../test/support/test-bucket.ts'
import { checkOptions } from '../src/options/broker-options.ts'

const BUCKETS: [string, number, (directory: string) => MetastoreOptions['objectStore']][] = [
  ['in memory', 0, () => `memory:${randomUUID()}`],
  ['in a directory', 1, directory => `file:${directory}/bucket`],
  ['of your own', 250, () => new TestBucket()],
]

for (const [kind, expected, bucketIn] of BUCKETS) {
  test(`a bucket ${kind} has ${expected} ms`, async t => {
    const directory = await temporaryDirectory()
    t.after(() => rm(directory, { recursive: true }))
    const options = { dataDir: `${directory}/data`, objectStore: bucketIn(directory), shards: 1 }
    await using store = await Metastore.open(options)
    const intervals = [options, store].map(one => checkOptions({ metastore: one }).uploadIntervalMs)
    assert.deepEqual(intervals, [expected, expected])
  })
}

test('each cloud has 250 ms', () => {
  for (const scheme of ['s3', 'gs', 'azblob']) {
    const metastore = { dataDir: 'data', objectStore: `${scheme}://bucket/prefix` }
    assert.equal(checkOptions({ metastore }).uploadIntervalMs, 250, scheme)
  }
})
