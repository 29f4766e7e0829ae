/**
 * Goal: a load that would lose writes needs --force, other slips with a dump get a warning, and
 * nothing else is refused.
 * Method: real stores on a bucket in memory, and the commands on a directory. The simulation of
 * shared objects mixes these slips with crashes.
 * @slow
 * @release
 */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import {
  decodeOrigin,
  encodeOrigin,
  type OriginFile,
} from '../../../../src/codec/bucket/origin-file.ts'
import { Metastore } from '../../../../src/index.ts'
import { SILENT } from '../../../../src/main/base/logger.ts'
import { DataDir } from '../../../../src/main/bootstrap/data-dir.ts'
import { drop, partitionIn, Site, share } from '../../../store/shared-objects/site.ts'
import { freePorts } from '../../../support/free-ports.ts'
import { until } from '../../../support/until.ts'
import { Shell } from '../shell.ts'
import { dump, forceLoad, load } from './dumping.ts'

const SHIPPING = { tailIntervalMs: 600_000 }

/** A source with one flushed object, and the options of a new cluster that keeps its warnings. */
async function scene(t: TestContext) {
  const site = await Site.of(t)
  const source = await site.open('source', SHIPPING)
  const objectId = await share(source)
  await source.flush()
  const warnings: string[] = []
  const logger = { ...SILENT, warn: (_: object, text: string) => warnings.push(text) }
  const options = { ...site.optionsOf('new'), clusterId: randomUUID(), logger }
  return {
    ...{ site, source, objectId, options },
    dumpOf: ({ clusterId }: { clusterId: string }) => dump(options, clusterId),
    split: (
      lines: Iterable<string> | AsyncIterable<string>,
      more: Partial<Parameters<typeof load>[0]> = {},
    ) => load({ ...options, ...more }, lines, undefined, 2),
    /** The warnings since the last call. */
    warned: () => warnings.splice(0).join('\n'),
  }
}

async function originKeys({ bucket }: Site): Promise<string[]> {
  return (await bucket.storedKeys('shard/')).filter(key => key.endsWith('/origin.json'))
}

/** Leaves the origins as 0.10.0 writes them, when it finds no origin of the dumped shards. */
async function ageOrigins(site: Site): Promise<void> {
  for (const key of await originKeys(site)) {
    const { shard, ancestors, source } = decodeOrigin(
      (await site.bucket.get(key)) as Uint8Array,
      key,
    )
    const old: OriginFile = { shard, ancestors: ancestors.slice(0, 1), ...(source && { source }) }
    await site.bucket.put(key, encodeOrigin(old))
  }
}

for (const history of ['kept origins', 'deleted origins', 'a load by 0.10.0', 'corrupt rows']) {
  test(`the dump of a retired drill deletes no live object, with ${history}`, async t => {
    const { site, source, objectId, options, dumpOf, split, warned } = await scene(t)
    const drill = await site.restore('drill', source)
    const ownId = await share(drill)
    await drill.flush()
    const lines = await dumpOf(drill)
    await site.retire(drill, 'source')
    await until(async () => {
      await source.collectGarbage()
      return (await site.bucket.storedKeys('cluster/retired')).length === 0
    })
    if (history !== 'kept origins') await site.bucket.delete(await originKeys(site))
    if (history === 'corrupt rows') {
      const tables = (await site.bucket.storedKeys()).filter(key => key.endsWith('.sst'))
      site.bucket.damage({ key: key => tables.includes(key) }, bytes => bytes.fill(7))
    }
    await split(lines, { acceptsMissing: true })
    site.bucket.heal()
    const text = warned()
    assert.equal(/now related/.test(text), history !== 'kept origins', text)
    assert.match(text, new RegExp(`lacks 1 object .*${ownId}`))
    if (history === 'a load by 0.10.0') await ageOrigins(site)
    const loaded = await site.open('new', options)
    assert.equal(/now related/.test(warned()), history === 'a load by 0.10.0')
    for (const { topicId, partition } of lines.map(line => JSON.parse(line))) {
      if (partition !== undefined) await loaded.setStartOffset({ topicId, partition }, 2)
    }
    await loaded.flush()
    await loaded.collectGarbage()
    assert.deepEqual(await site.objectIds(), [objectId])
    assert.deepEqual(await source.relatives(), [loaded.clusterId])

    await site.retire(loaded, 'source')
    await drop(source, 0, 1)
    await until(async () => {
      await source.collectGarbage()
      return (await site.objectIds()).length === 0
    })
  })
}

test('a split by the manual warns only of checkpoints, and leaves a stranger alone', async t => {
  const { site, source, options, dumpOf, split, warned } = await scene(t)
  const stranger = await site.open('stranger', { clusterId: randomUUID() })
  await share(stranger)
  await stranger.flush()
  await source.checkpoint('yearly')
  await source.close()
  await split(await dumpOf(source))
  assert.deepEqual(await stranger.relatives(), [])
  assert.deepEqual(await site.bucket.storedKeys('cluster/loading'), [])
  // A start of the source that takes no data loses nothing.
  const again = await site.open('source', SHIPPING)
  await again.preregisterObjects(partitionIn(again, 0), 1)
  await again.close()
  await site.open('new', options)
  assert.equal(warned(), '')
  await Metastore.retire(options, source.clusterId, { dropCheckpoints: true })
  assert.match(warned(), /^these checkpoints end with cluster \S+: yearly\. .*--cancel/)
})

for (const place of ['a tail', 'a table', 'the disk', 'a tail after a split by 0.10.0']) {
  test(`a later write in ${place} stops the retirement of the source`, async t => {
    const { site, source, options, dumpOf, split, warned } = await scene(t)
    await source.close()
    await split(await dumpOf(source))
    if (place.includes('0.10.0')) await ageOrigins(site)
    const again = await site.open('source', place === 'the disk' ? {} : SHIPPING)
    await again.records('notes').put(partitionIn(again, 1), 'key', Uint8Array.of(1))
    if (place === 'a table') await again.flush()
    await again.close()
    const store = await site.open('new', options)
    const message = /has writes that its split \S+ lacks \(1 write, /
    assert.match(warned(), message)
    if (place === 'a table') await site.restore('restored', store, {}, { acceptStale: true })
    const staying = place === 'a table' ? site.optionsOf('restored') : options
    await assert.rejects(Metastore.retire(staying, source.clusterId), { code: 'CONFLICT', message })
    await Metastore.retire(options, source.clusterId, { force: true })
    assert.match(warned(), message)
  })
}

test('a killed source is refused before the first row, and so is its unused split', async t => {
  const { site, source, options, dumpOf, split, warned } = await scene(t)
  await share(source)
  await source.close({ abrupt: true })
  const [header, ...rows] = await dumpOf(source)
  const message = /no graceful shutdown of node 1 of cluster/
  function* lines(): Generator<string> {
    yield header
    assert.match(warned(), message)
    yield* rows
  }
  await assert.rejects(load(options, [header]), { code: 'CONFLICT', message })
  await assert.rejects(split([header]), { code: 'CONFLICT', message })
  await assert.rejects(site.open('new', options), /has not finished/)
  await forceLoad(options, lines(), 2)
  assert.equal(warned(), '')
  const second = { dataDir: site.optionsOf('second').dataDir, clusterId: randomUUID() }
  await assert.rejects(split(await dumpOf(options), second), {
    code: 'CONFLICT',
    message: /^cluster \S+ was split from .* has not run since.*--force$/,
  })
  await assert.rejects(Metastore.retire(options, source.clusterId), { code: 'CONFLICT', message })
})

for (const place of ['a tail', 'the disk']) {
  test(`a dump that lacks a write in ${place} is refused, and leaves nothing`, async t => {
    const { site, source, options, dumpOf, split, warned } = await scene(t)
    await source.close()
    const lines = await dumpOf(source)
    const again = await site.open('source', place === 'the disk' ? {} : SHIPPING)
    await again.records('notes').put(partitionIn(again, 1), 'key', Uint8Array.of(1))
    await again.close()
    const before = await site.bucket.storedKeys()
    const refusal = {
      code: 'CONFLICT',
      message: /has writes that the \w+ lacks \(1 write.*--force$/,
    }
    await assert.rejects(load(options, lines), refusal)
    assert.deepEqual(await site.bucket.storedKeys(), before)
    assert.equal(await DataDir.isBeingCreated(options.dataDir), false)
    await assert.rejects(split(lines), refusal)
    // The flag accepts no other fault.
    await assert.rejects(forceLoad(options, lines.slice(0, -1)), /breaks off/)
    await assert.rejects(
      forceLoad({ ...options, clusterId: source.clusterId }, lines),
      /new clusterId/,
    )
    warned()
    await forceLoad(options, lines)
    assert.match(warned(), /^cluster \S+ has writes that the dump lacks \(1 write, [^\n]*$/)
  })
}

test('a source that starts during a split stops it', async t => {
  const { site, source, options, dumpOf, split } = await scene(t)
  await source.close()
  const lines = await dumpOf(source)
  async function* startedMeanwhile(): AsyncGenerator<string> {
    yield* lines
    await site.open('source', SHIPPING)
  }
  await assert.rejects(split(startedMeanwhile()), /no graceful shutdown.*--force$/)
  await assert.rejects(site.open('new', options), /has not finished/)
})

test('maintenance since the dump stops a split, but no other load', async t => {
  const { site, source, options, dumpOf, split, warned } = await scene(t)
  const lines = await dumpOf(source)
  await source.setStartOffset(partitionIn(source, 0), 1)
  await source.close()
  await assert.rejects(split(lines), /has writes that the split lacks/)
  await load(options, lines)
  assert.equal(warned(), '')
  assert.equal((await site.open('new', options)).shardCount, 2)
})

test('an unfinished load lets no member start, and its retirement leaves nothing', async t => {
  const { site, source, options, dumpOf, split } = await scene(t)
  await source.close()
  const [lines, before] = [await dumpOf(source), await site.bucket.storedKeys()]
  const listen = { host: '127.0.0.1', port: (await freePorts(1))[0] }
  const cluster = { nodeId: 2, listen, members: [{ nodeId: 2, ...listen }] }
  const refusal = { code: 'CONFLICT', message: /has not finished.*"waymark retire / }
  site.bucket.fail({ method: 'put', key: /cluster\.json$/ })
  for (const given of [lines.slice(0, -1), lines, lines]) {
    await assert.rejects(split(given), /breaks off|refuses/)
    await assert.rejects(site.open('new', options), refusal)
    await assert.rejects(site.open('member', { clusterId: options.clusterId, cluster }), refusal)
  }
  site.bucket.heal()
  assert.equal((await originKeys(site)).length, 4)
  await Metastore.retire(options, options.clusterId)
  assert.deepEqual(await site.bucket.storedKeys(), before)

  async function* retiredMeanwhile(): AsyncGenerator<string> {
    yield* lines
    await Metastore.retire(site.optionsOf('source'), options.clusterId)
  }
  await assert.rejects(split(retiredMeanwhile()), /was retired or loaded elsewhere/)
  assert.deepEqual(await site.bucket.storedKeys(), before)

  site.bucket.fail({ method: 'put', key: /manifest/ })
  await assert.rejects(split(lines), /refuses/)
  site.bucket.heal()
  assert.deepEqual(await Metastore.retire(site.optionsOf('source'), options.clusterId), [])
  await split(lines)
  assert.equal((await site.open('new', options)).shardCount, 4)
})

test('a leftover dump needs --force, and so does the retirement, which is not advised', async () => {
  await using shell = await Shell.open()
  const objectStore = `file:${shell.path('bucket')}`
  const old = {
    dataDir: shell.path('old'),
    objectStore,
    shards: 2,
    workers: 1,
    sharedObjects: true,
  }
  await writeFile(shell.path('waymark.yaml'), JSON.stringify({ dataDir: 'new', objectStore }))
  await using store = await Metastore.open(old)
  const lines = await dump(old, store.clusterId)
  await writeFile(shell.path('rows'), lines.join('\n'))
  await share(store)
  await store.close()
  const fresh = { dataDir: shell.path('new'), objectStore }
  await assert.rejects(load(fresh, lines.slice(0, 1), undefined, 2), /--force/)
  await assert.rejects(Metastore.open(fresh), /has not finished/)
  assert.match(await shell.out('waymark clusters'), /The load of \S+ has not finished/)

  await shell.fails('waymark load rows --split 2', 1, /load a new dump.*add --force/)
  const { code, out, err } = await shell.run('waymark load rows --split 2 --force')
  assert.deepEqual([code, /retire/.test(out)], [0, false])
  assert.match(err, /^waymark: warning: .* the split lacks \(\d writes, the last at about 2.*\n$/)
  await shell.fails(`waymark retire ${store.clusterId}`, 1, /would delete them.*--force/)
  assert.equal((await shell.run(`waymark retire ${store.clusterId} --force`)).code, 0)
})
