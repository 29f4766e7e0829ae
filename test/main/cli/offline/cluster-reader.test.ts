/**
 * Goal: a split that reads a cluster's tables has the same rows as one of its dump, and the same
 * guards.
 * Method: seeded stores whose packs are cut and hidden by newer tables and tails. A model derives
 * the new rows from the dump's lines. interrupted-starts.test.ts interrupts such splits.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { GAP_OFFSETS } from '../../../../src/codec/gap-row.ts'
import { ROW_TYPE, TP_BYTES } from '../../../../src/codec/keys.ts'
import { murmur2 } from '../../../../src/codec/murmur2.ts'
import { Packer } from '../../../../src/codec/table/packer.ts'
import { Metastore, type MetastoreOptions, type TopicPartition } from '../../../../src/index.ts'
import { pagesOfChild } from '../../../../src/main/cli/offline/split-rows.ts'
import { newestPages } from '../../../../src/main/lineage/merged-rows.ts'
import { type PageOptions, rowsIn } from '../../../../src/main/lineage/stored-rows.ts'
import { type Batch, partitionOf, requestOf } from '../../../store/append/calls.ts'
import { partitionIn, Site, share } from '../../../store/shared-objects/site.ts'
import { Dice } from '../../../support/dice.ts'
import { Shell } from '../shell.ts'
import { dump, load, split } from './dumping.ts'

const PARTITIONS = Array.from({ length: 14 }, (_, i) => partitionOf(i))
/** A graceful shutdown then uploads the last writes. */
const SHIPPING = { tailIntervalMs: 600_000 }
const TWO = { factor: 2 }

type Line = Record<string, unknown> & { type: string; shard: number }

function optionsOf(site: Site): MetastoreOptions {
  return { ...site.optionsOf(randomUUID()), clusterId: randomUUID() }
}

/** Appends a run of extents, each with an object that these partitions of one shard share. */
async function appendRun(
  store: Metastore,
  dice: Dice,
  own: TopicPartition[],
  count: number,
): Promise<void> {
  if (own.length === 0) return
  const ids = await store.preregisterObjects(own[0], count)
  await Promise.all(ids.map(id => store.objects.put(id, Uint8Array.of(0))))
  const batches = () =>
    own.map(topicPartition => ({ topicPartition, sizeBytes: dice.whole(1, 99) }))
  await Promise.all(ids.map(id => store.append(requestOf(id, batches()))))
}

/** Replaces a few extents of one record by one extent. */
async function replaceSome(store: Metastore, dice: Dice, tp: TopicPartition): Promise<void> {
  const extents = []
  for await (const extent of store.extents(tp)) extents.push(extent)
  if (extents.length === 0) return
  const first = dice.chance(30) ? 0 : dice.below(extents.length)
  const old = extents.slice(first, first + dice.whole(1, 3))
  const objectId = await store.newObjectId(tp)
  await store.objects.put(objectId, Uint8Array.of(0))
  const range = { baseOffset: old[0].baseOffset, lastOffset: old[old.length - 1].lastOffset }
  const extent = { topicPartition: tp, ...range, maxTimestamp: 1, position: 0, sizeBytes: 7 }
  await store.replaceObjects({
    objects: [{ objectId, footerPosition: 7, sizeBytes: 7, extents: [extent] }],
    expectedEpochs: [{ topicPartition: tp, epoch: 0 }],
  })
}

/** Leaves a compacted level, newer tables and a tail. */
async function seededStore(site: Site, dice: Dice): Promise<Metastore> {
  const store = await site.open('source', { ...SHIPPING, shards: dice.whole(1, 2) })
  for (const tp of PARTITIONS) await appendRun(store, dice, [tp], 1)
  for (let round = 0; round < 3; round++) {
    for (let shard = 0; shard < store.shardCount; shard++) {
      const own = PARTITIONS.filter(one => store.shardOf(one) === shard && dice.chance(85))
      await appendRun(store, dice, own, round > 0 ? dice.whole(1, 60) : dice.whole(100, 200))
    }
    for (const tp of PARTITIONS) {
      if (round > 0 && dice.chance(30)) await replaceSome(store, dice, tp)
      const { startOffset, nextOffset } = await store.getOffsets(tp)
      if (dice.chance(15)) {
        await store.setStartOffset(tp, dice.whole(startOffset, nextOffset))
      }
      const notes = store.records('notes')
      if (dice.chance(50)) await notes.put(tp, `key-${dice.below(2)}`, Uint8Array.of(round))
      if (dice.chance(30)) await notes.delete(tp, `key-${dice.below(2)}`)
    }
    if (round < 2) await store.flush()
    if (round === 0) await store.compact()
  }
  return store
}

/** The rows of the children, by the rules at the top of split-rows.ts. */
function modelOf(lines: readonly string[], parents: number, store: Metastore): Line[] {
  const rows: Line[] = lines.slice(1, -1).map(line => JSON.parse(line))
  return Array.from({ length: store.shardCount }, (_, shard) => {
    const own = rows.filter(({ topicId, partition, shard: parent }) =>
      partition === undefined
        ? parent === shard % parents
        : store.shardOf({ topicId, partition } as TopicPartition) === shard,
    )
    return own.map(row => {
      if (row.type !== 'object') return { ...row, shard }
      const extents = own.filter(one => one.type === 'extent' && one.objectId === row.objectId)
      const bytes = extents.reduce((sum, one) => sum + Number(one.sizeBytes), 0)
      const removedDataBytes = Number(row.totalDataBytes) - bytes
      return { ...row, liveExtents: extents.length, removedDataBytes, shard }
    })
  }).flat()
}

const withoutIds = (header: string): string => header.replace(/"(clusterId|id)":"[^"]+"/g, '')

test('a split without a dump has the rows of a dump and its load', async (t: TestContext) => {
  const packs = t.mock.method(Packer.prototype, 'addPack').mock
  let copiedPacks = 0
  for (const seed of [1, 2, 3, 4]) {
    const [site, dice] = [await Site.of(t), new Dice(seed)]
    const source = await seededStore(site, dice)
    await source.close()
    const [direct, loaded, factor] = [optionsOf(site), optionsOf(site), dice.whole(2, 5)]
    const lines = await dump(direct, source.clusterId)
    packs.resetCalls()
    // With so little memory, the counts of objects spill.
    await split(direct, source.clusterId, { factor, sortBytes: dice.pick([100_000, undefined]) })
    copiedPacks += packs.callCount()
    await load(loaded, lines, dice.pick([300_000, undefined]), factor)

    const [header, ...rows] = await dump(direct, direct.clusterId)
    const [otherHeader, ...otherRows] = await dump(loaded, loaded.clusterId)
    assert.deepEqual([withoutIds(header), rows], [withoutIds(otherHeader), otherRows], `${seed}`)
    const store = await site.open('new', direct)
    const parsed = rows.slice(0, -1).map(line => JSON.parse(line))
    assert.deepEqual(parsed, modelOf(lines, source.shardCount, store), `seed ${seed}`)
    const objectIds = parsed.flatMap(row => (row.type === 'object' ? row.objectId : []))
    assert.equal(JSON.parse(header).sharedUpTo, objectIds.sort().at(-1))

    const again = await site.open('source')
    for (const tp of PARTITIONS) {
      const page = { limit: 1000 }
      assert.deepEqual(await store.listExtents(tp, page), await again.listExtents(tp, page))
      assert.deepEqual((await store.validate(tp)).anomalies, [])
    }
    await Promise.all([store.close(), again.close()])
  }
  assert.ok(copiedPacks > 20, `${copiedPacks} packs`)
})

test('a source that runs, was killed, or has writes on its disk is refused', async t => {
  const site = await Site.of(t)
  const options = optionsOf(site)
  const source = await site.open()
  const expectRefusal = async (cause: RegExp): Promise<void> => {
    const message = new RegExp(`${cause.source}.*repeat this command.*--force$`)
    await assert.rejects(split(options, source.clusterId, TWO), { code: 'CONFLICT', message })
    await assert.rejects(site.open('new', options), /has not finished/)
  }
  await share(source)
  await expectRefusal(/no graceful shutdown/)
  await source.close({ abrupt: true })
  await expectRefusal(/no graceful shutdown/)
  await (await site.open()).close()
  await expectRefusal(/only on its nodes' disks/)

  const again = await site.open()
  await again.flush()
  await again.close()
  await split(options, source.clusterId, TWO)
  const store = await site.open('new', options)
  assert.equal((await store.getOffsets(partitionIn(source, 0))).nextOffset, 1)
  assert.equal((await store.sourceOf(0))?.isComplete, true)
})

test('a source that its split has replaced is not split again, unless that is accepted', async t => {
  const site = await Site.of(t)
  const source = await site.open()
  await source.close()
  const [first, second] = [optionsOf(site), optionsOf(site)]
  await split(first, source.clusterId, TWO)
  const successor = await site.open('new', { ...first, ...SHIPPING })
  await share(successor)
  await successor.close()
  await assert.rejects(split(second, source.clusterId, { ...TWO, isForced: true }), {
    code: 'CONFLICT',
    message: new RegExp(`^cluster ${first.clusterId} has newer writes.*--accept-stale`),
  })
  await split(second, source.clusterId, { ...TWO, acceptsStale: true })
})

test('a split leaves no gap of its own, and keeps one that a restore has left due', async t => {
  const site = await Site.of(t)
  const [used, idle] = PARTITIONS.map(topicPartition => ({ topicPartition }))
  const appendTo = async (store: Metastore, batch: Batch): Promise<unknown> => {
    const objectId = await store.newObjectId(batch.topicPartition as TopicPartition)
    await store.objects.put(objectId, new Uint8Array(10))
    return (await store.append(requestOf(objectId, [batch])))[0].baseOffset
  }
  const lost = await site.open()
  for (const batch of [used, idle]) await appendTo(lost, batch)
  await lost.flush()
  await lost.close({ abrupt: true })
  const source = await site.restore('restored', lost, SHIPPING)
  assert.equal(await appendTo(source, used), GAP_OFFSETS + 1)
  await source.close()
  const options = optionsOf(site)
  await split(options, source.clusterId, TWO)
  const store = await site.open('new', options)
  assert.equal(await appendTo(store, used), GAP_OFFSETS + 2)
  assert.equal(await appendTo(store, idle), GAP_OFFSETS + 1)
})

test('a repeated split has the writes that its source took meanwhile, or is refused', async t => {
  for (const key of [/cluster\.json$/, /manifest/]) {
    const site = await Site.of(t)
    const options = optionsOf(site)
    const put = async (value: number): Promise<Metastore> => {
      const source = await site.open('source', SHIPPING)
      await source.records('notes').put(PARTITIONS[0], 'key', Uint8Array.of(value))
      await source.close()
      return source
    }
    const { clusterId } = await put(1)
    site.bucket.fail({ method: 'put', key })
    await assert.rejects(split(options, clusterId, TWO), /refuses/)
    site.bucket.heal()
    await put(2)
    if (key.test('manifest')) {
      await assert.rejects(split(optionsOf(site), `${options.clusterId}`, TWO), /has not finished/)
      await assert.rejects(split(options, clusterId, TWO), /give the config a new clusterId/)
      options.clusterId = randomUUID()
    }
    await split(options, clusterId, TWO)
    const store = await site.open('new', options)
    assert.deepEqual(await store.records('notes').get(PARTITIONS[0], 'key'), Uint8Array.of(2))
  }
})

test('a table that is not the right one, or a missing object, stops even a forced split', async t => {
  const site = await Site.of(t)
  const { bucket } = site
  const source = await site.open()
  const objectId = await share(source)
  await source.flush()
  await source.close()
  const options = optionsOf(site)
  const expectRefusal = (message: RegExp): Promise<void> =>
    assert.rejects(split(options, source.clusterId, { ...TWO, isForced: true }), {
      code: 'CORRUPTION',
      message,
    })
  const table = (await bucket.storedKeys()).find(key => key.endsWith('.sst')) as string
  const bytes = (await bucket.get(table)) as Uint8Array
  await bucket.put(table, Uint8Array.from(bytes).fill(7, 3, 4))
  await expectRefusal(/does not have the hash that its manifest names/)
  await bucket.put(table, bytes)
  await bucket.delete([`object/${objectId}`])
  await expectRefusal(/the bucket lacks 1 object/)
  await split(options, source.clusterId, { ...TWO, objectCheck: { acceptsMissing: true } })
})

test('a row in the wrong shard is not dropped', async () => {
  const key = new Uint8Array(1 + TP_BYTES).fill(ROW_TYPE.partition)
  const rows = [{ key, sequence: 1, value: Uint8Array.of(1) }]
  const pages = ({ isWanted }: PageOptions = {}) =>
    newestPages([[rows.filter(row => isWanted?.(row.key))].values()])
  const wrong = 1 - (murmur2(key.subarray(1)) % 2)
  const child = pagesOfChild([{ pages }, { pages }], wrong, 4, { directory: '', memoryBytes: 1e6 })
  await assert.rejects(rowsIn(child).next(), { code: 'CORRUPTION', message: /split the dump/ })
})

test('the command takes either a dump or a cluster, and splits without a warning', async () => {
  await using shell = await Shell.open()
  const objectStore = `file:${shell.path('bucket')}`
  await using old = await Metastore.open({ dataDir: shell.path('old'), objectStore, shards: 2 })
  await share(old)
  await old.close()
  await writeFile(shell.path('waymark.yaml'), JSON.stringify({ dataDir: 'new', objectStore }))
  const from = `--from ${old.clusterId}`
  for (const flags of ['--split 2', `rows ${from} --split 2`]) {
    await shell.fails(`waymark load ${flags}`, 2, /either a dump, or with --from/)
  }
  await shell.fails(`waymark load ${from}`, 2, /--from needs --split/)
  await shell.fails(`waymark load --from ${randomUUID()} --split 2`, 2, /--from/)
  await shell.fails('waymark load rows --accept-stale', 2, /needs --from/)
  const { code, out, err } = await shell.run(`waymark load ${from} --split 2`)
  assert.deepEqual([code, err], [0, ''])
  assert.match(out, /It has 4 shards\. When it works, retire the old one/)
})
