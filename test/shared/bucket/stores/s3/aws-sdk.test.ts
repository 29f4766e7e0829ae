/**
 * Goal: an AWS SDK that needs a newer Node gets one warning, and only from a user of `s3://`.
 * Method: the installed SDK, with a made-up version of Node.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metastore } from '../../../../../src/index.ts'
import { unsupportedSdk } from '../../../../../src/shared/bucket/stores/s3/aws-sdk.ts'

test('a supported Node and missing manifests are no problem', () => {
  assert.equal(unsupportedSdk(import.meta.url), undefined)
  assert.equal(unsupportedSdk('/nowhere/program.js'), undefined)
})

test('the first s3:// bucket warns of an SDK that needs a newer Node', t => {
  const { node } = process.versions
  Object.defineProperty(process.versions, 'node', { value: '8.99.0' })
  t.after(() => Object.defineProperty(process.versions, 'node', { value: node }))
  const { mock } = t.mock.method(process, 'emitWarning', () => {})
  const counts = ['memory:first', 's3://second', 's3://third'].map(objectStore => {
    Metastore.checkOptions({ dataDir: 'unused', objectStore })
    return mock.callCount()
  })
  assert.deepEqual(counts, [0, 1, 1])
  const [message, options] = mock.calls[0].arguments
  assert.match(String(message), /client-s3 \S+ needs Node \S+ or later, but this is Node 8\.99\.0/)
  assert.deepEqual(options, { code: 'WAYMARK_AWS_SDK' })
})
