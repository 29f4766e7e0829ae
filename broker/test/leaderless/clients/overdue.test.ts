/**
 * Goal: a program that repeats a send of kafkajs after UNKNOWN_SERVER_ERROR, as the manual advises,
 * has its records in the log once, and its producer goes on.
 * Method: the example's broker holds an upload beyond the client's patience, while its bucket
 * reports the progress of a slow link.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Metastore } from 'waymark'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { TestBucket } from '../../../../test/support/test-bucket.ts'
import { ERROR } from '../../../src/protocol/errors.ts'
import { overridden } from '../rig/faulty-log.ts'
import { withHistory } from '../rig/history.ts'
import { REPEATING_KAFKAJS } from './clients.ts'
import { Driver } from './driver.ts'
import { Scene } from './scene.ts'

/** The requests that the broker has got when the first one's upload ends. */
const REQUEST_COUNTS = { before: 1, after: 2 }

test('kafkajs repeats an overdue send', { concurrency: true }, async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  await using store = await Metastore.open({ dataDir, objectStore: new TestBucket(), shards: 1 })
  const bucket = overridden(store.host.bucket ?? assert.fail('the store has no bucket'), {
    get putSteps() {
      return Date.now()
    },
  })
  const host = overridden(store.host, { bucket })
  await using driver = new Driver(REPEATING_KAFKAJS)
  const runs = Object.entries(REQUEST_COUNTS).map(([when, requestCount]) =>
    t.test(`whose upload ends ${when} the repetition arrives`, () =>
      withHistory(async history => {
        await using scene = new Scene(overridden(store, { host }), history)
        using producer = await driver.producer(await scene.start())
        const { held, release } = scene.gate()
        scene.faults.set('late', { beforeUpload: () => held })
        producer.send('late')
        await scene.sees({ type: 'fault', value: 'late' })
        producer.send('behind')
        await scene.sees({ type: 'response', errorCode: ERROR.UNKNOWN_SERVER_ERROR })
        await scene.sees({ type: 'request', values: 'late' }, requestCount)
        release()
        await producer.settle()
        assert.deepEqual(producer.deliveries.faultsIn(await scene.records()), [])
      }),
    ),
  )
  await Promise.all(runs)
})
