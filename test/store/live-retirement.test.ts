/**
 * Goal: a cluster that is retired while it is in use cancels that and loses nothing, and both
 * clusters say so. One that had stopped stays retired.
 * Method: a source and its restored copy over one bucket. The tests of what a retirement deletes
 * are in retired.test.ts.
 * @slow
 */
import assert from 'node:assert/strict'
import { cp } from 'node:fs/promises'
import { test } from 'node:test'
import {
  claimKey,
  clusterKey,
  retiredKey,
  tablePrefix,
} from '../../src/codec/bucket/bucket-layout.ts'
import { decodeCluster } from '../../src/codec/bucket/cluster-file.ts'
import { decodeRetired } from '../../src/codec/bucket/retired-file.ts'
import { clock } from '../../src/shared/clock.ts'
import { until } from '../support/until.ts'
import { append, drill, expectWhole, HOUR_MS, keepYoung } from './retirement-drill.ts'

test('a cluster that writes after retire() loses nothing, and both clusters say so', async t => {
  const { bucket, bucketClock, source, copy, errors, openSource, retire } = await drill(t)
  await append(source, 1)
  await retire()
  assert.deepEqual(await copy.relatives(), [])
  await append(source, 2)
  await source.shipTail()
  assert.deepEqual(await copy.relatives(), [source.clusterId])

  // Collection judges the age of objects by this clock.
  bucketClock.aheadMs = 2 * HOUR_MS
  t.mock.method(clock, 'wallMs', () => Date.now() + bucketClock.aheadMs)
  for (const store of [copy, source, copy]) await store.collectGarbage()
  assert.deepEqual(
    errors.map(text => text.replace(/ was retired while it was running.*/, '')),
    ['source: this cluster', `copy: the related cluster ${source.clusterId}`],
  )
  for (const store of [source, copy]) {
    assert.deepEqual(
      (await store.status()).troubles?.map(({ clusterId }) => clusterId),
      [source.clusterId],
    )
  }

  bucketClock.aheadMs = 25 * HOUR_MS
  await copy.collectGarbage()
  const [key] = await bucket.storedKeys('cluster/retired-')
  assert.ok(decodeRetired((await bucket.inner.get(key)) as Uint8Array, key).isSpent)
  await source.close()
  await expectWhole(bucket, await openSource(), 3)
})

test("until a retirement is final, the cluster that stays keeps the other one's objects", async t => {
  const { bucket, source, copy, retire } = await drill(t, 0)
  await source.close()
  await retire()
  // Everything is older than the delay, except the note.
  const young = keepYoung(t, bucket, key => key.includes('retired'))
  await copy.collectGarbage()
  assert.equal((await bucket.storedKeys('object/')).length, 1)
  young.mock.restore()
  await copy.collectGarbage()
  assert.deepEqual(await bucket.storedKeys('object/'), [])
})

test('until a retirement is final, all that it shares with an earlier one stays', async t => {
  const { bucket, source, copy, restore, retire } = await drill(t, 0)
  const file = await bucket.inner.get(clusterKey(source.clusterId))
  const [shard] = decodeCluster(file as Uint8Array, 'cluster.json').shards
  const tablesOfSource = (): Promise<string[]> => bucket.storedKeys(tablePrefix(shard))
  // The copy has no row for this object.
  await append(source, 1)
  await source.flush()
  const second = await restore('second')
  await copy.compact()
  await Promise.all([source.close(), second.close()])
  for (const { clusterId } of [source, second]) await retire(clusterId)
  const young = keepYoung(t, bucket, key => key.includes('retired') && key !== retiredKey(shard))
  // The first round deletes the copy's older manifests. Then only `second` names the tables.
  for (let round = 0; round < 2; round++) await copy.collectGarbage()
  assert.equal((await tablesOfSource()).length, 2)
  assert.equal((await bucket.storedKeys('object/')).length, 2)
  young.mock.restore()
  await copy.collectGarbage()
  assert.deepEqual([await tablesOfSource(), await bucket.storedKeys('object/')], [[], []])
})

test('an idle cluster notices a retirement, also one that broke off before the claims', async t => {
  const setTimer = clock.setTimeout
  const looks: (() => void)[] = []
  t.mock.method(clock, 'setTimeout', (task: () => void, ms: number) => {
    if (ms === HOUR_MS / 4) looks.push(task)
    return setTimer(task, ms)
  })
  const { bucket, source, errors, retire } = await drill(t)
  {
    using _ = bucket.fail({ method: 'delete', key: /\/node\// })
    await assert.rejects(retire())
  }
  looks[0]()
  await until(() => errors.length > 0)
  await expectWhole(bucket, source, 1)
})

test('a quiet cluster notices a retirement when it closes', async t => {
  const { bucket, source, errors, openSource, retire } = await drill(t)
  await retire()
  await source.close()
  assert.equal(errors.length, 1)
  await expectWhole(bucket, await openSource(), 1)
})

test('a cluster that closed while the bucket hung stays retired, until an operator cancels', async t => {
  const { bucket, source, copy, errors, optionsOf, open, retire, cancel } = await drill(t)
  await retire()
  await append(source, 1)
  {
    using _ = bucket.hold()
    await source.close()
  }
  // The copied files are newer than the retirement.
  await cp(optionsOf('source').dataDir, optionsOf('moved').dataDir, { recursive: true })
  const puts = bucket.count({ method: 'put' })
  const message = RegExp(
    `it was retired.*"waymark retire ${source.clusterId} --cancel".*cancelRetirement`,
  )
  await assert.rejects(open('moved'), { code: 'CONFLICT', message })
  assert.equal(bucket.count({ method: 'put' }), puts)
  await cancel()
  await cancel()
  await expectWhole(bucket, await open('moved'), 2)
  assert.deepEqual([(await copy.collectGarbage()).relatives, errors], [[source.clusterId], []])
})

test('open() completes a cancellation, but not with an outdated dataDir', async t => {
  const { bucket, source, copy, optionsOf, open, openSource, retire, cancel } = await drill(t, 0)
  await source.close()
  await cp(optionsOf('source').dataDir, optionsOf('backup').dataDir, { recursive: true })
  await (await openSource()).close()
  // The claim of another member, which no opening of this one would write.
  const [own, other] = [1, 2].map(nodeId => claimKey(source.clusterId, nodeId))
  await bucket.inner.put(other, (await bucket.inner.get(own)) as Uint8Array)
  await retire()
  {
    using _ = bucket.fail({ method: 'put', key: /^cluster\/.*\/node\// })
    await assert.rejects(cancel())
  }
  await copy.collectGarbage()
  await assert.rejects(open('backup'), { code: 'CONFLICT' })
  assert.equal(await bucket.inner.head(other), null)
  await expectWhole(bucket, await openSource(), 1)
  assert.notEqual(await bucket.inner.head(other), null)
})

test('a cancellation puts nothing into a new cluster that has taken the id', async t => {
  const { bucket, source, errors, open, openSource, retire, cancel } = await drill(t)
  const { clusterId } = source
  await source.close()
  await retire()
  await (await open('successor', { clusterId })).close()
  // As if the new cluster had no member with the source's node id.
  await bucket.inner.delete([claimKey(clusterId, 1)])
  const before = await bucket.storedKeys()
  await assert.rejects(cancel(), { code: 'CONFLICT', message: /has taken the id/ })
  await assert.rejects(openSource(), { code: 'CONFLICT', message: /different clusters/ })
  assert.deepEqual([await bucket.storedKeys(), errors], [before, []])
})

test('a cancellation that broke off is completed, and the stopped cluster can be retired', async t => {
  const { bucket, source, copy, retire } = await drill(t, 0)
  await retire()
  await append(source, 1)
  {
    using _ = bucket.fail({ method: 'put', key: /^cluster\/.*\/node\// })
    await assert.rejects(source.flush())
  }
  await source.flush()
  await expectWhole(bucket, source, 2)
  await source.close()
  await retire()
  await copy.compact()
  await copy.collectGarbage()
  const left = await bucket.storedKeys()
  assert.deepEqual(
    left.filter(key => /^object|withdrawn|retired/.test(key)),
    [],
  )
})
