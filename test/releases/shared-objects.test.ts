/**
 * Goal: without `sharedObjects` or a split, 0.9.0 opens all data. With them it holds the format or
 * gets NEWER_FORMAT, and deletes no shared object in any role.
 * Method: 0.9.0 is built from its commit. The object is garbage in one shard and live in another, so
 * a collector that does not ask would delete it.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { clusterKey } from '../../src/codec/bucket/bucket-layout.ts'
import { Metastore, type MetastoreOptions } from '../../src/index.ts'
import { engineOf } from '../../src/main/api/metastore.ts'
import { dump, load } from '../main/cli/offline/dumping.ts'
import { partitionOf, requestOf } from '../store/append/calls.ts'
import { TestCluster } from '../store/cluster/test-cluster.ts'
import { drop, partitionIn, Site, share } from '../store/shared-objects/site.ts'
import { until } from '../support/until.ts'
import { COMMITS, checkoutOf, type Release, releaseOf } from './release-builds.ts'

const old = (await releaseOf(COMMITS['0.9.0'])) as Release
const skip = old === undefined && 'the checkout lacks release 0.9.0'
const TOO_NEW = { code: 'NEWER_FORMAT' }
const SHARES = { sharedObjects: true }
const PARTITIONS = Array.from({ length: 16 }, (_, i) => partitionOf(i))

/** The options that both releases know. */
function plain(site: Site, name: string = randomUUID()): MetastoreOptions {
  const { sharedObjects: _, ...options } = site.optionsOf(name)
  return options
}

/** `waymark dump` and `waymark load` of 0.9.0, for a bucket in memory. */
async function oldTools(): Promise<{ dump: typeof dump; load: typeof load }> {
  const main = join((await checkoutOf(COMMITS['0.9.0'])) as string, 'dist/main')
  const [{ withBucket }, { dumpLines, readState }, { loadDump }, { checkOptions }] =
    await Promise.all(
      ['cli/connect', 'cli/offline/dump', 'cli/offline/load', 'options/options'].map(
        name => import(pathToFileURL(join(main, `${name}.js`)).href),
      ),
    )
  return {
    dump: (options, clusterId) =>
      withBucket(options, async (io: unknown) => {
        const state = await readState(
          io,
          clusterId ? { clusterId, at: 'latest' } : { dataDir: options.dataDir },
        )
        const lines: string[] = []
        for await (const line of dumpLines(io, state, () => {})) lines.push(JSON.stringify(line))
        return lines
      }),
    load: (options, lines) =>
      withBucket(
        options,
        async (io: unknown) => (await loadDump(io, checkOptions(options), lines)).clusterId,
      ),
  }
}

async function halfDead(store: Metastore): Promise<string> {
  const id = await share(store)
  await store.flush()
  await drop(store, 0)
  return id
}

const ofShard0 = (store: Metastore) => PARTITIONS.filter(tp => store.shardOf(tp) === 0)

/** An object with several partitions of shard 0, which a split makes a shared one. */
async function ordinary(store: Metastore): Promise<string> {
  const batches = ofShard0(store).map(topicPartition => ({ topicPartition }))
  const request = requestOf(await store.newObjectId(partitionIn(store, 0)), batches)
  await store.objects.put(request.objectId, new Uint8Array(request.sizeBytes))
  await store.append(request)
  await store.flush()
  return request.objectId as string
}

async function dropOrdinary(store: Metastore): Promise<void> {
  for (const tp of ofShard0(store)) await store.setStartOffset(tp, 1)
  await store.flush()
}

async function firstObjectIn(store: Metastore, shard: number): Promise<string> {
  return (await store.listExtents(partitionIn(store, shard))).extents[0].objectId
}

async function expectHeld(store: Metastore, by: RegExp): Promise<void> {
  await assert.rejects(share(store), { code: 'UNAVAILABLE' })
  const { dataFormat, dataFormatHolders = [] } = await store.status()
  assert.deepEqual([dataFormat, dataFormatHolders.map(one => one.version)], [4, ['0.9.0']])
  assert.match(dataFormatHolders[0].name, by)
}

function rises(store: Metastore): Promise<void> {
  return until('the store shares objects', async () => {
    await engineOf(store).dataFormat.refresh()
    return store.sharesObjects
  })
}

function blockRise(site: Site, clusterId: string): { end(): void } {
  const body = (bytes: Uint8Array): boolean => Buffer.from(bytes).includes('"dataFormat":5')
  return site.bucket.fail({ method: 'put', key: clusterKey(clusterId), body })
}

/** The cluster in this dataDir allows format 5 from now on, but stops before its own has risen. */
async function allowWithoutRise(site: Site, name: string, clusterId: string): Promise<void> {
  const failure = blockRise(site, clusterId)
  await (await site.open(name)).close()
  failure.end()
}

/** Both releases have two shards, and a replica of each on every member. */
function clusterOf(site: Site, size: number, releases: (typeof Metastore)[]): Promise<TestCluster> {
  const { dataDir: _, ...options } = plain(site)
  return TestCluster.prepare(size, options, { releases, cluster: { electionTimeoutMs: 1000 } })
}

/** The field names and format numbers of the bucket's JSON files, after a life with most events. */
async function storedBy(t: TestContext, Store: typeof Metastore) {
  const site = await Site.of(t)
  await using store = await Store.open(plain(site, 'source'))
  const { clusterId } = store
  await ordinary(store)
  await dropOrdinary(store)
  await store.collectGarbage()
  const id = await ordinary(store)
  await store.checkpoint('kept')
  await store.close()
  await (await Store.restore({ ...plain(site, 'copy'), from: { clusterId } })).close()
  const tools = Store === Metastore ? { dump, load } : await oldTools()
  const lines = await tools.dump(plain(site), clusterId)
  await tools.load(plain(site, 'loaded'), lines)
  const texts = [...lines]
  for (const key of await site.bucket.storedKeys()) {
    if (key.endsWith('.json'))
      texts.push(Buffer.from((await site.bucket.get(key)) as Uint8Array).toString())
  }
  const fields = new Set(texts.join().match(/"dataFormat\w*":\d+|"format":"[^"]+"|"\w+":/g))
  return { site, clusterId, id, lines, fields }
}

test('without the option, nothing new is stored, and 0.9.0 opens, restores and loads it', {
  skip,
}, async t => {
  const { site, clusterId, id, lines, fields } = await storedBy(t, Metastore)
  const known = (await storedBy(t, old.Metastore)).fields
  assert.deepEqual(
    [...fields].filter(field => !known.has(field)),
    [],
  )
  assert.ok(fields.has('"dataFormat":4'))
  await (await oldTools()).load(plain(site, 'loaded by old'), lines)
  await (await old.Metastore.restore({ ...plain(site, 'old copy'), from: { clusterId } })).close()
  for (const name of ['source', 'copy', 'loaded', 'old copy', 'loaded by old']) {
    await using store = await old.Metastore.open(plain(site, name))
    await store.collectGarbage()
    assert.deepEqual([await firstObjectIn(store, 0), await site.objectIds()], [id, [id]])
  }
})

test('0.9.0 neither opens, restores, dumps nor loads shared objects', { skip }, async t => {
  const [site, elsewhere, tools] = [await Site.of(t), await Site.of(t), await oldTools()]
  const source = await site.open()
  const { clusterId } = source
  await halfDead(source)
  await source.close()
  await (await site.restore('copy', source, { sharedObjects: false })).close()
  const lines = await dump(plain(site), clusterId)
  await load(plain(site, 'loaded'), lines)
  const keys = await site.bucket.storedKeys()
  for (const name of ['source', 'copy', 'loaded']) {
    await assert.rejects(old.Metastore.open(plain(site, name)), TOO_NEW)
    await assert.rejects(tools.dump(plain(site, name)), TOO_NEW)
  }
  for (const partial of [false, true]) {
    await assert.rejects(
      old.Metastore.restore({ ...plain(site), from: { clusterId, partial } }),
      TOO_NEW,
    )
  }
  await assert.rejects(tools.dump(plain(site), clusterId), TOO_NEW)
  for (const target of [site, elsewhere])
    await assert.rejects(tools.load(plain(target), lines), TOO_NEW)
  assert.deepEqual(
    [await site.bucket.storedKeys(), await elsewhere.bucket.storedKeys()],
    [keys, []],
  )
})

test('a member of 0.9.0 holds the format, and cannot come back after the rise', {
  skip,
}, async t => {
  const site = await Site.of(t)
  const releases = [Metastore, Metastore, old.Metastore]
  await using cluster = await clusterOf(site, 3, releases)
  await cluster.open(3)
  await cluster.open(2, SHARES)
  const store = await cluster.open(1, SHARES)
  await until(async () => (await store.status()).dataFormat === 4)
  await expectHeld(store, /node 3/)
  await cluster.close(3)
  await expectHeld(store, /node 3/)

  // Node 3 stops before the rise, so only the bucket can tell it.
  const failure = blockRise(site, store.clusterId)
  releases[2] = Metastore
  await cluster.open(3, SHARES)
  await cluster.close(3)
  failure.end()
  await rises(store)
  const id = await halfDead(store)
  releases[2] = old.Metastore
  await assert.rejects(cluster.open(3), TOO_NEW)
  await store.collectGarbage()
  assert.deepEqual(await site.objectIds(), [id])
})

test('a node of 0.9.0 that was never added neither collects nor becomes a member', {
  skip,
}, async t => {
  const site = await Site.of(t)
  await using cluster = await clusterOf(site, 1, [Metastore, old.Metastore])
  await cluster.open(1)
  const address = await cluster.join()
  const outsider = cluster.node(2)
  await outsider.collectGarbage()
  // The member must not find it in its options.
  cluster.ports.pop()
  await cluster.close(1)
  const store = await cluster.open(1, SHARES)
  await rises(store)
  const id = await halfDead(store)
  await assert.rejects(outsider.collectGarbage(), TOO_NEW)
  await assert.rejects(firstObjectIn(outsider, 1), TOO_NEW)
  await assert.rejects(store.changeMembers({ add: [address] }), /data format/)
  assert.deepEqual([store.members().length, await site.objectIds()], [1, [id]])
})

for (const role of ['neighbour', 'restored copy']) {
  test(`a ${role} of 0.9.0 holds the format, and deletes nothing after the rise`, {
    skip,
  }, async t => {
    const site = await Site.of(t)
    const held = await site.open('source', { sharedObjects: false })
    await held.close()
    const options = { ...plain(site, 'other'), clusterId: randomUUID() }
    const from = { clusterId: held.clusterId }
    await using other = await (role === 'neighbour'
      ? old.Metastore.open(options)
      : old.Metastore.restore({ ...options, from }))
    const store = await site.open()
    await expectHeld(store, new RegExp(other.clusterId))
    await other.close()
    await allowWithoutRise(site, 'other', other.clusterId)
    await rises(store)
    const id = await halfDead(store)

    await using back = await old.Metastore.open(options)
    await assert.rejects(back.collectGarbage(), TOO_NEW)
    await assert.rejects(
      old.Metastore.retire(options, store.clusterId),
      role === 'neighbour' ? /not related/ : TOO_NEW,
    )
    // The rows of a retired copy must not lead it to the object either.
    const copy = await site.restore('copy', store)
    await share(copy, [0], await copy.newObjectId(partitionIn(copy, 0)))
    await copy.compact()
    await site.retire(copy, 'source')
    await assert.rejects(back.collectGarbage(), TOO_NEW)
    assert.ok((await site.objectIds()).includes(id))
  })
}

test('0.9.0 deletes nothing that the split of its cluster needs', { skip }, async t => {
  const [site, tools] = [await Site.of(t), await oldTools()]
  await using source = await old.Metastore.open(plain(site, 'source'))
  const { clusterId } = source
  const id = await ordinary(source)
  const lines = await tools.dump(plain(site), clusterId)
  const split = (): Promise<string> => load(plain(site, 'split'), lines, undefined, 2)
  await assert.rejects(split(), {
    code: 'INVALID_REQUEST',
    message: new RegExp(`held back.*${clusterId}`),
  })
  await source.close()
  await allowWithoutRise(site, 'source', clusterId)
  await split()
  await assert.rejects(old.Metastore.open(plain(site, 'split')), TOO_NEW)

  await (await old.Metastore.restore({ ...plain(site, 'copy'), from: { clusterId } })).close()
  await tools.load(plain(site, 'loaded'), lines)
  for (const name of ['source', 'copy', 'loaded']) {
    await using store = await old.Metastore.open(plain(site, name))
    await dropOrdinary(store)
    await assert.rejects(store.collectGarbage(), TOO_NEW)
    await store.close({ abrupt: true })
    await Metastore.retire(plain(site, 'split'), store.clusterId, { force: name === 'source' })
  }
  await using store = await Metastore.open(plain(site, 'split'))
  await dropOrdinary(store)
  await store.collectGarbage()
  assert.deepEqual([await firstObjectIn(store, 2), await site.objectIds()], [id, [id]])
  await assert.rejects(tools.load(plain(site), await dump(plain(site), store.clusterId)), TOO_NEW)
})

test('a read replica of 0.9.0 holds the format, and is rejected after the rise', {
  skip,
}, async t => {
  const site = await Site.of(t)
  const held = await site.open('source', { sharedObjects: false })
  const id = await ordinary(held)
  await held.close()
  const options = {
    dataDir: plain(site).dataDir,
    objectStore: site.bucket,
    clusterId: held.clusterId,
    workers: 1,
  }
  await using replica = await old.ReadReplica.open(options)
  const store = await site.open()
  await expectHeld(store, /read replica/)
  assert.equal((await replica.listExtents(partitionIn(store, 0))).extents[0].objectId, id)
  await replica.close()
  await rises(store)
  await assert.rejects(old.ReadReplica.open(options), TOO_NEW)
})
