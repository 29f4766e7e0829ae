/**
 * Goal: a retirement refuses to end the writes of clients that the staying relative lacks, and
 * never the work of maintenance. Each loss has its own flag.
 * Method: real stores on a bucket in memory. All records have the same size and timestamp.
 * @slow
 * @release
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
const FORCE = { force: true } as const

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
async function forgetDump(family: Relatives, copy: Metastore): Promise<void> {
  for (let shard = 0; shard < copy.shardCount; shard++) {
    await copy.records('notes').put(partitionIn(copy, shard), 'own', Uint8Array.of(2))
  }
  await settle(copy)
  await copy.collectGarbage()
  for (const shard of await omitDumpedSequences(family)) {
    const manifests = await family.site.bucket.storedKeys(`shard/${shard}/manifest/`)
    assert.ok(!manifests.some(name => /-0+1$/.test(name)))
  }
}

/** Leaves the origins as a load in data format 4 writes them. @returns their shards */
async function omitDumpedSequences({ site: { bucket } }: Relatives): Promise<string[]> {
  const shards: string[] = []
  for (const key of await bucket.storedKeys('shard/')) {
    if (!key.endsWith('/origin.json')) continue
    const bytes = (await bucket.get(key)) as Uint8Array
    const { dumpedSequence: _, ...origin } = decodeOrigin(bytes, key)
    await bucket.put(key, encodeOrigin(origin))
    shards.push(origin.shard)
  }
  return shards
}

for (const how of ['restore', 'load']) {
  test(`the source of a ${how} with later writes needs --force, also in a program`, async t => {
    const { family, source } = await scene(t)
    const copy = await family.copy(how, 'copy', source)
    assert.match(family.warned(), how === 'load' ? /^the bucket shows no graceful shutdown/ : /^$/)
    await share(source, [1])
    await source.close()
    await assert.rejects(family.retire(source, 'copy'), REFUSAL)
    await copy.flush()
    await family.restore('grandchild', copy, { acceptStale: true })
    const message = new RegExp(`"waymark retire \\S+" with a config of cluster ${source.clusterId}`)
    await assert.rejects(family.retire(source, 'grandchild', DRY), { message })
    assert.match(await family.retire(source, 'copy', { force: true, ...DRY }), LACKS)
    assert.ok((await copy.relatives()).includes(source.clusterId))
    await assert.rejects(Metastore.retire(family.optionsOf('copy'), source.clusterId), REFUSAL)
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
    await assert.rejects(family.retire(copy, 'source', DRY), REFUSAL)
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
  await family.load('copy', lines, 1, { acceptsMissing: true })
  assert.match(family.warned(), /has writes that the dump lacks/)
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
    assert.match(await family.retire(source, 'copy', FORCE), /lacks \(1 write, /)
  })
}

test('a load in data format 4 notices the first write of a shard that was empty', async t => {
  const family = await Relatives.of(t)
  const source = await family.open('source')
  await family.copy('load', 'copy', source)
  await omitDumpedSequences(family)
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

test('a drill, a second restore and a rollback need --force only with writes of their own', async t => {
  const { family, source, tp } = await scene(t)
  await source.checkpoint('early')
  const first = await family.restore('first', source)
  await share(source)
  await source.shipTail()
  assert.equal(await family.retire(first, 'source', DRY), '')
  const second = await family.restore('second', source)
  await second.close()
  assert.equal(await family.retire(first, 'second', DRY), '')
  await assert.rejects(family.retire(second, 'first', DRY), REFUSAL)

  for (const write of [
    () => first.records('notes').delete(tp, 'old'),
    () => first.removeTopics([tp.topicId]),
  ]) {
    await write()
    await first.shipTail()
    await assert.rejects(family.retire(first, 'source', DRY), REFUSAL)
    await assert.rejects(family.retire(first, 'second', DRY), REFUSAL)
  }

  const from = { clusterId: source.clusterId, at: { checkpoint: 'early' } }
  await (await Metastore.restore({ ...family.optionsOf('rollback'), from })).close()
  await source.close()
  await assert.rejects(family.retire(source, 'rollback'), REFUSAL)
})

test('the crashed source of a restore is retired silently, but for permanent checkpoints', async t => {
  const { family, source } = await scene(t)
  await source.checkpoint('brief', { ttlMs: 3_600_000 })
  await family.restore('copy', source)
  assert.equal(await family.retire(source, 'copy', DRY), '')
  await source.checkpoint('audit')
  await source.close({ abrupt: true })
  const message = /^these checkpoints end with \S+ \S+: audit\. /
  await assert.rejects(family.retire(source, 'copy'), { code: 'CONFLICT', message })
  assert.match(await family.retire(source, 'copy', { dropCheckpoints: true }), message)
})

test('a refusal names the flag of each loss, and no flag accepts the other loss', async t => {
  const { family, source } = await scene(t)
  const copy = await family.restore('copy', source)
  await share(source)
  await source.checkpoint('audit')
  await source.close()
  const retire = (how = {}) => Metastore.retire(family.optionsOf('copy'), source.clusterId, how)
  const flagsNamed = (how = {}) =>
    retire(how).then(
      () => [],
      (error: Error) => error.message.match(/--force|--drop-checkpoints/g),
    )
  assert.deepEqual(await flagsNamed(), ['--force', '--drop-checkpoints'])
  assert.deepEqual(await flagsNamed({ force: true }), ['--drop-checkpoints'])
  assert.deepEqual(await flagsNamed({ dropCheckpoints: true }), ['--force'])
  assert.deepEqual(await copy.relatives(), [source.clusterId])
  await assert.rejects(retire({ strict: true }), { code: 'INVALID_REQUEST', message: /strict/ })
  assert.deepEqual(await retire({ force: true, dropCheckpoints: true }), [])
})

test('a retirement needs --force if corruption hides the later writes', async t => {
  const { family, source } = await scene(t)
  await family.restore('copy', source)
  await share(source)
  const [shard] = engineOf(source).cluster.shards
  await source.close()
  const { bucket } = family.site
  for (const key of await bucket.storedKeys(`shard/${shard}/tail/`)) {
    await bucket.put(key, new Uint8Array(100))
  }
  const message = /^corruption hides .*--force/
  await assert.rejects(family.retire(source, 'copy'), { code: 'CONFLICT', message })
  assert.match(await family.retire(source, 'copy', FORCE), /^corruption hides/)
})

test('a source that has returned after a restore and was killed needs --force', async t => {
  const { family, source: first } = await scene(t)
  await first.close({ abrupt: true })
  const copy = await family.restore('copy', first)
  assert.equal(await family.retire(first, 'copy', DRY), '')
  await until(() => clock.wallMs() > engineOf(copy).cluster.createdAt)
  const source = await family.open('source')
  await share(source)
  await source.close({ abrupt: true })
  const doubt =
    /was started after it was copied, .* no graceful shutdown of node 1 .*--dry-run.*--force/
  await assert.rejects(family.retire(source, 'copy'), { code: 'CONFLICT', message: doubt })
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
