/**
 * Goal: a lifecycle rule that S3 announces is logged once and stays in the status, until puts have
 * gone on for an hour without it. That costs no request.
 * Method: a real store on a mock of S3, which adds the header to some of its responses.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { engineOf } from '../../src/main/api/metastore.ts'
import { clock } from '../../src/shared/clock.ts'
import { MockS3, type Operation } from '../s3/mock-s3.ts'
import { REAL_CLOCK } from '../support/mock-clock.ts'
import { MINUTE_MS, ShortRuns } from './short-runs.ts'

const HEADER = 'expiry-date="Fri, 23 Dec 2112 00:00:00 GMT", rule-id="save-money"'

test('a lifecycle rule is logged once, and shown while the bucket announces it', async t => {
  const runs = await ShortRuns.of(t)
  let rule: { operation: Operation; prefix: string } = {
    operation: 'put',
    prefix: 'cluster/probe-',
  }
  const s3: MockS3 = await MockS3.listen({
    answer(call) {
      if (call.operation !== rule.operation || !call.key.startsWith(rule.prefix)) return undefined
      const answer = s3.perform(call)
      return { ...answer, headers: { ...answer.headers, 'x-amz-expiration': HEADER } }
    },
  })
  t.after(() => s3.close())
  const store = await runs.open({
    ...{ objectStore: 's3://bucket', s3: s3.options },
    ...{ ioThreads: { min: 1, max: 1 }, repeatSlowRequests: false },
  })
  const putObject = (sizeBytes = 1): Promise<unknown> =>
    store.objects.put(randomUUID(), Buffer.alloc(sizeBytes))
  const shown = async (): Promise<string[] | undefined> => (await store.status()).warnings
  const logged = (): unknown[] => runs.warnings.flatMap(({ expiration }) => expiration ?? [])
  await putObject()
  assert.deepEqual([await shown(), logged()], [undefined, []])

  rule = { operation: 'put', prefix: 'object/' }
  const before = s3.calls.length
  for (let i = 0; i < 5; i++) await putObject()
  assert.deepEqual([s3.calls.length - before, logged()], [5, [HEADER]])
  const { health, notes } = await engineOf(store).overview()
  assert.match(String(notes), /Node 1 warns: .*lifecycle rule \(rule-id="save-money"\).*Remove/)
  assert.equal(health, 'healthy')

  rule = { operation: 'complete', prefix: 'object/' }
  await putObject()
  assert.equal((await shown())?.length, 1)
  t.mock.method(clock, 'monotonicMs', () => REAL_CLOCK.monotonicMs() + 60 * MINUTE_MS)
  await putObject()
  assert.equal(await shown(), undefined)
  await putObject(17 * 1024 * 1024)
  assert.deepEqual([(await shown())?.length, logged()], [1, [HEADER, HEADER]])
})
