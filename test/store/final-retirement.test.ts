/**
 * Goal: a retirement is either cancelled or becomes final, never both, and not early. Until then it
 * holds back only what its cluster needs, and collectGarbage() says so.
 * Method: a source and its copies over a bucket that holds calls, and has a clock of its own.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { PROBE_PREFIX } from '../../src/codec/bucket/bucket-layout.ts'
import { Metastore, ReadReplica } from '../../src/index.ts'
import { clock } from '../../src/shared/clock.ts'
import { append, drill, expectWhole, HOUR_MS, keepYoung, TP } from './retirement-drill.ts'

const NOTE_PUT = { method: 'put', key: 'cluster/retired-', times: 1 } as const

test('a retired rehearsal holds back only newer garbage, and the report names each holder', async t => {
  const { bucket, source, copy, optionsOf, restore } = await drill(t, 0)
  const collect = async (): Promise<unknown[]> => {
    const { objects, heldBy = [] } = await source.collectGarbage()
    return [objects, ...heldBy.map(({ kind, id, until }) => [kind, id, until !== null])]
  }
  await append(source, 1)
  await source.setStartOffset(TP, 1)
  await source.flush()
  assert.deepEqual(await collect(), [
    0,
    ['checkpoint', 'kept', false],
    ['relative', copy.clusterId, false],
  ])
  await copy.close()
  await Metastore.retire(optionsOf('source'), copy.clusterId)
  assert.deepEqual(await collect(), [0, ['checkpoint', 'kept', false]])

  const rehearsal = await restore('rehearsal')
  await rehearsal.close()
  await Metastore.retire(optionsOf('source'), rehearsal.clusterId)
  await source.deleteCheckpoint('kept')
  await source.setStartOffset(TP, 2)
  await source.compact()
  const young = keepYoung(t, bucket, key => key.includes('retired'))
  assert.deepEqual(await collect(), [1, ['retirement', rehearsal.clusterId, true]])
  assert.equal((await bucket.storedKeys()).filter(key => key.endsWith('.sst')).length, 3)
  young.mock.restore()
  assert.deepEqual(await collect(), [1])
})

test("the report names the delay and a read replica's lease", async t => {
  const { bucket, source, optionsOf } = await drill(t)
  const places = { dataDir: optionsOf('replica').dataDir, objectStore: bucket }
  await using _replica = await ReadReplica.open({
    ...places,
    clusterId: source.clusterId,
    workers: 1,
  })
  using _ = bucket.hold({ method: 'put', key: /\/lease\// })
  await append(source, 1)
  await source.flush()
  const { heldBy } = await source.collectGarbage({ dryRun: true })
  assert.deepEqual(
    heldBy?.map(({ kind }) => kind),
    ['checkpoint', 'delay', 'lease', 'relative'],
  )
})

test("only the bucket's clock makes a retirement final, or a probe abandoned", async t => {
  const { bucket, bucketClock, source, copy, retire } = await drill(t)
  await source.close()
  await retire()
  await bucket.inner.put(`${PROBE_PREFIX}left`, Uint8Array.of(0))
  const collect = async (): Promise<unknown[]> => [
    (await copy.collectGarbage()).heldBy?.some(({ kind }) => kind === 'retirement'),
    await bucket.storedKeys(PROBE_PREFIX),
  ]
  t.mock.method(clock, 'wallMs', () => Date.now() + 100 * HOUR_MS)
  assert.deepEqual(await collect(), [true, [`${PROBE_PREFIX}left`]])
  bucketClock.aheadMs = HOUR_MS
  assert.deepEqual(await collect(), [false, []])
})

test('a cancellation wins against a collector that is about to make the retirement final', async t => {
  const { bucket, source, copy, openSource, retire, cancel } = await drill(t, 0)
  await source.close()
  await retire()
  const overtaken = bucket.intercept(NOTE_PUT, () => cancel())
  await copy.collectGarbage()
  assert.equal(overtaken.count, 1)
  await expectWhole(bucket, await openSource(), 1)
})

test('a cancellation loses against a collector that has made the retirement final', async t => {
  const { bucket, source, copy, openSource, retire, cancel } = await drill(t, 0)
  await source.close()
  await retire()
  // The source's object goes, and the copies of its files stay.
  bucket.fail({ method: 'delete', key: /withdrawn/ })
  bucket.intercept(NOTE_PUT, () => assert.rejects(copy.collectGarbage()))
  await assert.rejects(cancel(), { code: 'CONFLICT', message: /it is final/ })
  await assert.rejects(openSource(), { code: 'CONFLICT', message: /no longer be cancelled/ })
})

test('a cancellation that overtakes retire() leaves the cluster whole', async t => {
  const { bucket, source, retire, cancel } = await drill(t)
  bucket.intercept({ method: 'delete', key: /checkpoint/, times: 1 }, () =>
    assert.rejects(cancel(), { code: 'UNAVAILABLE', message: /may still arrive/ }),
  )
  await retire()
  await expectWhole(bucket, source, 1)
})

test('a cluster that is retired during its own collection keeps its checkpoints', async t => {
  const { bucket, source, retire, cancel } = await drill(t, 0)
  await append(source, 1)
  await source.flush()
  bucket.intercept({ method: 'list', key: /checkpoint/, times: 1 }, () => retire())
  assert.equal((await source.collectGarbage()).manifests, 0)
  await cancel()
  await source.deleteCheckpoint('kept')
  assert.equal((await source.collectGarbage()).manifests, 1)
})

test("a cluster that is retired while its source is collected keeps the source's objects", async t => {
  const { bucket, source, copy, restore, retire } = await drill(t, 0)
  // The copy has no row for this object, so only the sibling keeps it.
  await append(source, 1)
  await source.flush()
  const sibling = await restore('sibling')
  await Promise.all([source.close(), sibling.close()])
  await retire()
  let isRetired = false
  // The collector makes the note final, and reads it back. Then it lists the notes, reads them,
  // and lists the clusters. The sibling is retired between these two listings.
  bucket.intercept(NOTE_PUT, () => {
    bucket.intercept({ method: 'list', key: /^cluster\/$/, times: 1 }, () => {
      bucket.intercept({ ...NOTE_PUT, method: 'get' }, async () => {
        await retire(sibling.clusterId)
        isRetired = true
      })
    })
  })
  assert.equal((await copy.collectGarbage()).objects, 0)
  assert.ok(isRetired)
})

test('cancelRetirement() rejects an id that is malformed, not retired or ambiguous', async t => {
  const { optionsOf, open, restore, retire, cancel } = await drill(t)
  await assert.rejects(cancel('x'), { code: 'INVALID_REQUEST', message: /UUID/ })
  await assert.rejects(cancel(), { code: 'INVALID_REQUEST', message: /no retired cluster/ })
  const clusterId = randomUUID()
  for (const name of ['monday', 'tuesday']) {
    await (await restore(name, { clusterId })).close()
    await retire(clusterId)
  }
  await assert.rejects(cancel(clusterId), { code: 'INVALID_REQUEST', message: /^2 retired/ })
  await Metastore.cancelRetirement(optionsOf('monday'), clusterId)
  assert.equal((await (await open('monday')).getOffsets(TP)).nextOffset, 1)
})
