/**
 * Goal: each slip with a restore or load gets a message with its cause and the next command, and a
 * restore by the manual gets none.
 * Method: the commands' checks on a bucket in memory, and the compiled commands on a directory.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { decodeOrigin, encodeOrigin } from '../../../src/codec/bucket/origin-file.ts'
import { Metastore, type MetastoreOptions, ReadReplica } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import { restoreFromOf } from '../../../src/main/cli/broker-commands.ts'
import { InheritedTables } from '../../../src/main/lineage/inherited-tables.ts'
import { partitionOf } from '../../store/append/calls.ts'
import { partitionIn, share } from '../../store/shared-objects/site.ts'
import { freePorts } from '../../support/free-ports.ts'
import { Relatives } from '../lineage/relatives.ts'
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
  }
}

test('of two restores at once one wins, and the other node is told to join', async t => {
  const { family, bucket, from, member } = await scene(t)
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
  await assert.rejects(restoreFromOf(member(2, clusterId, 'new disk'), {}), { message: advice })
  assert.equal(family.warned(), '')
})

test('a restore on a second member without a clusterId is refused, and names the first', async t => {
  const { from, member } = await scene(t)
  await using first = await Metastore.restore(member(1))
  await first.close()
  await assert.rejects(Metastore.restore(member(2)), /If another node has run the restore, set/)
  const message = new RegExp(`^node 1 has already restored .*clusterId: ${first.clusterId}"`)
  const again = { ...member(2), from: { ...from, acceptStale: true } }
  await assert.rejects(Metastore.restore(again), { code: 'CONFLICT', message })
  await (await Metastore.restore({ ...member(2, randomUUID()), from })).close()
})

test('a restore refuses a future timestamp', async t => {
  const { family, source } = await scene(t)
  const restore = (timestamp: number) => family.restore('new', source, { at: { timestamp } })
  const message = /in the future.* Check its time zone/
  await assert.rejects(restore(Date.now() + 7_200_000), { code: 'INVALID_REQUEST', message })
  await restore(Date.now())
})

test('the command takes the newest cluster, and a replaced one only with --accept-stale', async () => {
  await using shell = await Shell.open()
  const objectStore = `file:${shell.path('bucket')}`
  const optionsOf = (name: string) => ({ dataDir: shell.path(name), objectStore, workers: 1 })
  const ids: string[] = []
  for (const begin of [Metastore.open, Metastore.restore]) {
    await using store = await begin({ ...optionsOf(begin.name), shards: 1 })
    await store.records('notes').put(partitionOf(0), begin.name, Uint8Array.of(1))
    ids.push(store.clusterId)
  }
  for (const name of 'ab')
    await writeFile(shell.path(`${name}.json`), JSON.stringify(optionsOf(name)))
  const stale = `waymark restore --from ${ids[0]} -c b.json`
  await shell.fails(stale, 1, new RegExp(`Start from cluster ${ids[1]} instead.*--accept-stale`))
  assert.equal(JSON.parse(await shell.out('waymark restore -c a.json')).sourceId, ids[1])
  assert.equal(JSON.parse(await shell.out(`${stale} --accept-stale`)).sourceId, ids[0])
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

test("the commands refuse missing objects, and name a split's source that was killed", async () => {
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
      `waymark dump --cluster ${clusterId} -c ${name}.json | waymark load - --split 2 -c ${name}.json ${abrupt ? '--force' : ''}`,
    )
    await asOf0_10(shell.path('bucket/shard'))
    const { code, out, err } = await shell.run(
      `waymark retire ${clusterId} --dry-run -c ${name}.json`,
    )
    assert.deepEqual([code, out], abrupt ? [1, ''] : [0, `Would retire cluster ${clusterId}.\n`])
    assert.match(err, abrupt ? / no graceful shutdown of node 1 .*--force/ : /^$/)
  }
  await rm(shell.path('bucket/object'), { recursive: true })
  await configure('restored')
  await configure('loaded')
  await shell.out(`waymark dump rows --cluster ${clusterId} -c loaded.json`)
  const commands = [
    `restore --from ${clusterId} -c restored.json`,
    'load rows --force -c loaded.json',
  ]
  for (const command of commands) {
    const refused = await shell.run(`waymark ${command}`)
    assert.notEqual(refused.code, 0)
    assert.match(refused.err, /the bucket lacks \d objects? .* --accept-missing-objects/)
    const { code, err } = await shell.run(`waymark ${command} --accept-missing-objects`)
    assert.equal(code, 0)
    assert.match(err, /^waymark: warning: the bucket lacks .*validate --storage" lists them$/m)
  }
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
