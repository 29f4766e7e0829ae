/**
 * Goal: each slip with a restore or load gets a message with its cause and the next command, and a
 * restore by the manual gets none.
 * Method: the commands' checks on a bucket in memory, and the compiled commands on a directory.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { decodeOrigin, encodeOrigin } from '../../../src/codec/bucket/origin-file.ts'
import { Metastore, type MetastoreOptions, ReadReplica } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import { InheritedTables } from '../../../src/main/bootstrap/inherited-tables.ts'
import { type RestoreFlags, restoreFromOf } from '../../../src/main/cli/broker-commands.ts'
import { warnOfMissingObjects } from '../../../src/main/cli/offline/missing-objects.ts'
import { partitionOf, requestOf } from '../../store/append/calls.ts'
import { partitionIn, share } from '../../store/shared-objects/site.ts'
import { freePorts } from '../../support/free-ports.ts'
import { TestBucket } from '../../support/test-bucket.ts'
import { Relatives } from '../bootstrap/relatives.ts'
import { load } from './offline/dumping.ts'
import { Shell } from './shell.ts'

async function scene(t: TestContext) {
  const family = await Relatives.of(t)
  const source = await family.open('source')
  await share(source)
  await source.flush()
  const ports = await freePorts(2)
  const members = ports.map((port, i) => ({ nodeId: i + 1, host: '127.0.0.1', port }))
  return {
    ...{ family, source, bucket: family.site.bucket, from: { clusterId: source.clusterId } },
    /** The options of one of two new members. */
    member: (nodeId: number, clusterId?: string, name = `member-${nodeId}`): MetastoreOptions => {
      const cluster = { nodeId, members, listen: { host: '127.0.0.1', port: ports[nodeId - 1] } }
      return { ...family.optionsOf(name), logger: SILENT, cluster, ...(clusterId && { clusterId }) }
    },
    /** @returns the warnings of the command before it restores */
    check: async (options: MetastoreOptions, flags: RestoreFlags = {}): Promise<string> => {
      await restoreFromOf(options, flags, family.warn)
      return family.warned()
    },
  }
}

test('of two restores at once one wins, and the other node is told to join', async t => {
  const { family, bucket, from, member, check } = await scene(t)
  const clusterId = randomUUID()
  const advice = /already has cluster .* one node only.* just start this one.*members add --replace/
  const held = bucket.hold({ method: 'put', key: /cluster\.json$/, times: 1 })
  const late = Metastore.restore({ ...member(2, clusterId), from })
  await held.reached()
  await using first = await Metastore.restore({ ...member(1, clusterId), from })
  held.end()
  await assert.rejects(late, { code: 'CONFLICT', message: advice })
  await assert.rejects(Metastore.restore({ ...member(2, clusterId), from }), { message: advice })
  assert.deepEqual(await bucket.storedKeys('cluster/loading'), [])
  await using second = await Metastore.open(member(2, clusterId))
  assert.equal(second.clusterId, first.clusterId)
  await assert.rejects(check(member(2, clusterId, 'new disk')), { message: advice })
  assert.equal(family.warned(), '')
})

test('a restore on a second member without a clusterId names the first', async t => {
  const { from, member, check } = await scene(t)
  assert.equal(await check(member(1)), '')
  await using first = await Metastore.restore({ ...member(1), from })
  await assert.rejects(check(member(2)), /If another node has run the restore, set \S*clusterId/)
  const flags = { from: from.clusterId }
  const advice = new RegExp(`^node 1 has already restored .*clusterId: ${first.clusterId}"`)
  assert.match(await check(member(2), flags), advice)
  assert.equal(await check(member(2, randomUUID()), flags), '')
})

test('a restore names a newer copy with writes of clients, and a future timestamp', async t => {
  const { family, source, check } = await scene(t)
  const [options, from] = [family.optionsOf('second'), source.clusterId]
  const first = await family.restore('first', source)
  assert.equal(await check(options, { from }), '')
  await share(first)
  await first.shipTail()
  const advice = new RegExp(`^the newer cluster .* lacks .*"--from ${first.clusterId}"`)
  assert.match(await check(options, { from }), advice)
  await share(source)
  await source.shipTail()
  assert.equal(await check(options, { from: first.clusterId }), '')
  assert.equal(await check(options, { from, timestamp: String(Date.now()) }), '')
  const timestamp = String(Date.now() + 7_200_000)
  assert.match(await check(options, { from, timestamp }), /in the future.* check the time zone/)
})

test('a failed restore keeps its id until it is retired', async t => {
  const { family, source, bucket, from } = await scene(t)
  await source.close()
  const before = await bucket.storedKeys()
  const options = { ...family.optionsOf('new'), clusterId: randomUUID() }
  const elsewhere = { ...options, dataDir: family.optionsOf('other').dataDir }
  await assert.rejects(
    Metastore.restore({ ...options, from: { ...from, at: { checkpoint: 'no' } } }),
  )
  assert.deepEqual(await bucket.storedKeys(), before)
  bucket.fail({ method: 'put', key: /cluster\.json$/ })
  await assert.rejects(Metastore.restore({ ...options, from }), /refuses/)
  bucket.heal()
  await assert.rejects(Metastore.open(elsewhere), /has not finished/)
  await Metastore.retire(options, options.clusterId)
  assert.deepEqual(await bucket.storedKeys(), before)
  await (await Metastore.open(elsewhere)).close()
})

test('a node notices that the folders of its source are gone, and a compaction mends that', async t => {
  const { family, source, bucket } = await scene(t)
  await source.close()
  const copy = await family.restore('copy', source)
  const { io, cluster } = engineOf(copy)
  const errors: string[] = []
  const error = ({ err }: { err?: Error }) => void errors.push(String(err?.message))
  const inherited = new InheritedTables(io, cluster, { ...SILENT, error })
  for (const shard of [0, 1]) await copy.getOffsets(partitionIn(copy, shard))
  await inherited.look()
  assert.deepEqual(errors, [])
  const isOwn = (key: string): boolean => cluster.shards.some(shard => key.includes(shard))
  await bucket.delete((await bucket.storedKeys('shard/')).filter(key => !isOwn(key)))
  const message = /deleted by hand\? Put them back.*"waymark compact"/
  await inherited.look()
  assert.match(errors.splice(0).join(), message)
  await assert.rejects(family.restore('failed', copy), { code: 'CORRUPTION', message })
  await copy.compact()
  await inherited.look()
  assert.deepEqual(errors, [])
  await family.restore('mended', copy)
})

test('a retirement names a read replica that is left on the old cluster', async t => {
  const { family, source, bucket } = await scene(t)
  await family.restore('copy', source)
  const { dataDir } = family.optionsOf('replica')
  const { clusterId } = source
  const replica = await ReadReplica.open({ dataDir, objectStore: bucket, clusterId, workers: 1 })
  const warning = await family
    .retire(source, 'copy', { dryRun: true })
    .finally(() => replica.close())
  assert.match(warning, /^a read replica still reads .* Restart it with the clusterId/)
  assert.equal(await family.retire(source, 'copy', { dryRun: true }), '')
})

test('samples find the oldest, the newest and a run of missing objects, by few requests', async t => {
  const family = await Relatives.of(t)
  const source = await family.open('source', { shards: 1 })
  const ids: string[] = []
  for (let round = 0; round < 20; round++) {
    const some = await source.preregisterObjects(partitionOf(0), 50)
    await Promise.all(some.map(id => source.append(requestOf(id, [{}]))))
    ids.push(...some)
  }
  await source.close()
  const [lines, { bucket }] = [await family.dump(source), family.site]
  const copy = await family.restore('copy', source)
  for (const missing of [[], ids.slice(0, 1), ids.slice(-1), ids.slice(300, 700)]) {
    const other = new TestBucket()
    await bucket.delete(missing.map(id => `object/${id}`))
    for (const id of ids.filter(one => !missing.includes(one))) {
      for (const one of [bucket, other]) await one.put(`object/${id}`, new Uint8Array(10))
    }
    const requests = (): number =>
      [bucket, other].reduce((sum, one) => sum + one.count({ key: 'object/' }), 0)
    const before = requests()
    await warnOfMissingObjects(copy, family.warn)
    await load({ ...family.optionsOf(randomUUID()), objectStore: other }, lines)
    assert.ok(requests() - before <= 2 * 128 + 2, `${requests() - before} requests`)
    const named = family.warned().match(/(?<=such as object\/)[\w-]+/g) ?? []
    assert.equal(named.filter(id => missing.includes(id)).length, missing.length > 0 ? 2 : 0)
    assert.equal(named.length, missing.length > 0 ? 2 : 0)
  }
})

test("the commands name missing objects, and a split's source that was killed", async () => {
  await using shell = await Shell.open()
  const objectStore = `file:${shell.path('bucket')}`
  const configure = (name: string): Promise<void> => {
    const config = { dataDir: name, objectStore, workers: 1, clusterId: randomUUID() }
    return writeFile(shell.path(`${name}.json`), JSON.stringify(config))
  }
  const options = { dataDir: shell.path('old'), objectStore, shards: 2, workers: 1 }
  const old = { ...options, sharedObjects: true, tailIntervalMs: 600_000 }
  let clusterId = ''
  for (const abrupt of [false, true]) {
    const store = await Metastore.open(old)
    clusterId = store.clusterId
    await share(store)
    await store.close({ abrupt })
    const name = `split-${abrupt}`
    await configure(name)
    await shell.out(
      `waymark dump --cluster ${clusterId} -c ${name}.json | waymark load - --split 2 -c ${name}.json`,
    )
    await asOf0_10(shell.path('bucket/shard'))
    const { code, out, err } = await shell.run(
      `waymark retire ${clusterId} --dry-run -c ${name}.json`,
    )
    assert.deepEqual([code, out], [0, `Would retire cluster ${clusterId}.\n`])
    assert.match(err, abrupt ? /^waymark: warning: .* no graceful shutdown of node 1 / : /^$/)
  }
  await rm(shell.path('bucket/object'), { recursive: true })
  await configure('restored')
  const { code, err } = await shell.run(`waymark restore --from ${clusterId} -c restored.json`)
  assert.equal(code, 0)
  assert.match(
    err,
    /^waymark: warning: the bucket lacks objects .*validate --storage" lists them\n$/,
  )
})

/** Removes from the origins what release 0.10.0 does not write. */
async function asOf0_10(shards: string): Promise<void> {
  for (const name of await readdir(shards, { recursive: true })) {
    if (!name.endsWith('origin.json')) continue
    const file = `${shards}/${name}`
    const { dumpedSequence: _, ...origin } = decodeOrigin(await readFile(file), file)
    await writeFile(file, encodeOrigin(origin))
  }
}
