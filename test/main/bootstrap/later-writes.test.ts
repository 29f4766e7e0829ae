/**
 * Goal: a retirement names the writes of clients that the staying relative lacks, and never the
 * work of maintenance. Only the command refuses, and only the source of a whole copy.
 * Method: real stores on a bucket in memory. All records have the same size and timestamp.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { decodeOrigin, encodeOrigin } from '../../../src/codec/bucket/origin-file.ts'
import { Metastore } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { clock } from '../../../src/shared/clock.ts'
import { partitionIn, share } from '../../store/shared-objects/site.ts'
import { until } from '../../support/until.ts'
import { merge, Relatives, settle } from './relatives.ts'

const LACKS = /has writes that (cluster|its split) \S+ lacks \(\d+ writes?, the last at/
const REFUSAL = { code: 'CONFLICT', message: new RegExp(`${LACKS.source}.*--force`) }
const DRY = { dryRun: true } as const

/** A source with two extents in each shard, and a record. */
async function scene(t: TestContext) {
  const family = await Relatives.of(t)
  const source = await family.open('source')
  const tp = partitionIn(source, 0)
  await share(source)
  await source.records('notes').put(tp, 'old', Uint8Array.of(1))
  await source.flush()
  await share(source)
  await source.shipTail()
  return { family, source, tp }
}

/** Leaves the origins as 0.10.0 writes them, and collects the first manifests. */
async function forgetDump({ site: { bucket } }: Relatives, copy: Metastore): Promise<void> {
  for (let shard = 0; shard < copy.shardCount; shard++) {
    await copy.records('notes').put(partitionIn(copy, shard), 'own', Uint8Array.of(2))
  }
  await settle(copy)
  await copy.collectGarbage()
  for (const key of await bucket.storedKeys('shard/')) {
    if (!key.endsWith('/origin.json')) continue
    const { dumpedSequence: _, ...origin } = decodeOrigin(
      (await bucket.get(key)) as Uint8Array,
      key,
    )
    await bucket.put(key, encodeOrigin(origin))
    const manifests = await bucket.storedKeys(`shard/${origin.shard}/manifest/`)
    assert.ok(!manifests.some(name => /-0+1$/.test(name)))
  }
}

for (const how of ['restore', 'load']) {
  test(`the source of a ${how} with later writes needs --force, but not in a program`, async t => {
    const { family, source } = await scene(t)
    const copy = await family.copy(how, 'copy', source)
    assert.equal(family.warned(), '')
    await share(source, [1])
    await source.close()
    await assert.rejects(family.retire(source, 'copy'), REFUSAL)
    await copy.flush()
    await family.restore('grandchild', copy)
    const message = new RegExp(`"waymark retire \\S+" with a config of cluster ${source.clusterId}`)
    await assert.rejects(family.retire(source, 'grandchild', DRY), { message })
    assert.match(await family.retire(source, 'copy', { force: true, ...DRY }), LACKS)
    assert.ok((await copy.relatives()).includes(source.clusterId))
    assert.match(await family.retireInProgram(source, 'copy'), LACKS)
    await Metastore.cancelRetirement(family.optionsOf('copy'), source.clusterId)
    assert.match(await family.retire(source, 'copy', { force: true }), /lacks.*--cancel/)
    assert.ok(!(await copy.relatives()).includes(source.clusterId))
  })
}

for (const how of ['restore', 'load', 'split']) {
  test(`maintenance after a ${how} is no loss, but merged appends are`, async t => {
    const { family, source: first, tp } = await scene(t)
    await first.close()
    const copy = await family.copy(how, 'copy', first)
    const source = await family.open('source')
    for (const store of [source, copy]) {
      await merge(store, tp)
      await merge(store, tp)
      await store.setStartOffset(partitionIn(source, 1), store === source ? 2 : 1)
      await store.records('waymark-leaderless').put(tp, 'log', Buffer.from(store.clusterId))
      await settle(store)
    }
    await source.close()
    assert.equal(await family.retire(source, 'copy', DRY), '')
    assert.equal(await family.retire(copy, 'source', DRY), '')

    // Both logs get the same offsets, sizes and times, and addObjects() leaves no row of a result.
    const again = await family.open('source')
    for (const store of [again, copy]) {
      const objectId = await store.newObjectId(tp)
      const range = { baseOffset: 2, lastOffset: 2, maxTimestamp: 1, position: 0, sizeBytes: 10 }
      const extents = [{ topicPartition: tp, ...range }]
      const objects = [{ objectId, footerPosition: 10, sizeBytes: 10, extents }]
      await store.addObjects({
        objects,
        terms: [{ topicPartition: tp, terms: [{ term: 0, startOffset: 2 }] }],
      })
      await merge(store, tp)
      await settle(store)
    }
    await again.close()
    await assert.rejects(family.retire(source, 'copy'), REFUSAL)
    assert.match(await family.retire(copy, 'source', DRY), LACKS)
  })
}

test('appends whose objects were collected before the load are named by it, and later', async t => {
  const { family, source, tp } = await scene(t)
  await merge(source, tp)
  await source.flush()
  const lines = await family.dump(source)
  const objectId = await share(source, [0])
  await merge(source, tp)
  await settle(source)
  assert.deepEqual(await source.getObjectStates(0, [objectId]), ['unknown'])
  await source.close()
  await family.load('copy', lines)
  assert.match(family.warned(), /has writes that the dump lacks .* stop its clients/)
  await assert.rejects(family.retire(source, 'copy'), REFUSAL)
})

for (const how of ['load', 'split']) {
  test(`a ${how} by 0.10.0 is compared after its first manifest is collected`, async t => {
    const { family, source: first, tp } = await scene(t)
    await first.close()
    const copy = await family.copy(how, 'copy', first)
    await copy.records('notes').put(tp, 'old', Uint8Array.of(3))
    await forgetDump(family, copy)
    assert.equal(await family.retire(first, 'copy', DRY), '')
    const source = await family.open('source')
    await source.records('notes').put(tp, 'later', Uint8Array.of(1))
    await source.close()
    await assert.rejects(family.retire(source, 'copy'), REFUSAL)
    assert.match(await family.retireInProgram(source, 'copy'), /lacks \(1 write, /)
  })
}

test('a load in data format 4 notices the first write of a shard that was empty', async t => {
  const family = await Relatives.of(t)
  const source = await family.open('source', { sharedObjects: false })
  await family.copy('load', 'copy', source)
  assert.equal(await family.retire(source, 'copy', DRY), '')
  await source.records('notes').put(partitionIn(source, 0), 'first', Uint8Array.of(1))
  await source.close()
  await assert.rejects(family.retire(source, 'copy'), REFUSAL)
})

test('a loaded cluster that has replaced all its rows suspects only a later write', async t => {
  const family = await Relatives.of(t)
  const first = await family.open('source')
  const put = (store: Metastore, value: number) =>
    store.records('notes').put(partitionIn(store, 0), 'key', Uint8Array.of(value))
  await put(first, 1)
  await first.close()
  const copy = await family.copy('load', 'copy', first)
  await put(copy, 2)
  await forgetDump(family, copy)
  assert.equal(await family.retire(first, 'copy', DRY), '')
  const source = await family.open('source')
  await put(source, 3)
  await source.close()
  await assert.rejects(family.retire(source, 'copy'), REFUSAL)
})

test('a drill, a second restore and a rollback are retired with a warning at most', async t => {
  const { family, source, tp } = await scene(t)
  await source.checkpoint('early')
  const first = await family.restore('first', source)
  await share(source)
  await source.shipTail()
  assert.equal(await family.retire(first, 'source', DRY), '')
  const second = await family.restore('second', source)
  await second.close()
  assert.equal(await family.retire(first, 'second', DRY), '')
  assert.match(await family.retire(second, 'first', DRY), LACKS)

  for (const write of [
    () => first.records('notes').delete(tp, 'old'),
    () => first.removeTopics([tp.topicId]),
  ]) {
    await write()
    await first.shipTail()
    assert.match(await family.retire(first, 'source', DRY), LACKS)
    assert.match(await family.retire(first, 'second', DRY), LACKS)
  }

  const from = { clusterId: source.clusterId, at: { checkpoint: 'early' } }
  await (await Metastore.restore({ ...family.optionsOf('rollback'), from })).close()
  await source.close()
  assert.match(await family.retire(source, 'rollback'), LACKS)
})

test('the crashed source of a restore is retired silently, but for permanent checkpoints', async t => {
  const { family, source } = await scene(t)
  await source.checkpoint('brief', { ttlMs: 3_600_000 })
  await family.restore('copy', source)
  assert.equal(await family.retire(source, 'copy', DRY), '')
  await source.checkpoint('audit')
  await source.close({ abrupt: true })
  assert.match(await family.retire(source, 'copy'), /^these checkpoints end with \S+ \S+: audit\. /)
})

test('a source that has returned after a restore and was killed is named as a doubt', async t => {
  const { family, source: first } = await scene(t)
  await first.close({ abrupt: true })
  const copy = await family.restore('copy', first)
  assert.equal(await family.retire(first, 'copy', DRY), '')
  await until(() => clock.wallMs() > engineOf(copy).cluster.createdAt)
  const source = await family.open('source')
  await share(source)
  await source.close({ abrupt: true })
  const doubt = /was started after it was copied, .* no graceful shutdown of node 1 .*--dry-run/
  assert.match(await family.retire(source, 'copy', DRY), doubt)
  await (await family.open('source')).close()
  await assert.rejects(family.retire(source, 'copy', DRY), REFUSAL)
})

test("a program's records count although the broker has a kind of that name", async t => {
  const { family, source, tp } = await scene(t)
  await family.restore('copy', source)
  await source.records('producers').put(tp, 'acme', Uint8Array.of(1))
  await source.close()
  await assert.rejects(family.retire(source, 'copy'), REFUSAL)
})
