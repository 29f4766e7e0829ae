/**
 * Goal: stateless nodes that come and go leave nothing in the bucket or on the members.
 * Method: a hundred start in turn in one dataDir, and die with calls in flight. Some are processes
 * that get SIGKILL. Each Map and Set that is given a key like their ids is inspected afterwards.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore, type MetastoreOptions } from '../../../src/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'
import { PLACES } from './calls.ts'
import { consume, expectServing, produce } from './stateless-calls.ts'
import { TestCluster } from './test-cluster.ts'

const FLEET = 100
const [TP] = PLACES

/** @returns a function that lists the keys with ten digits, in all maps and sets of this thread */
function watchKeys(t: TestContext): () => string[] {
  const collections = new Set<{ keys(): Iterable<unknown> }>()
  const isLikeId = (key: unknown): boolean =>
    typeof key === 'number' ? key >= 2 ** 30 : typeof key === 'string' && /\d{10}/.test(key)
  const [set, add] = [Map.prototype.set, Set.prototype.add]
  Map.prototype.set = function (key, value) {
    if (isLikeId(key)) collections.add(this)
    return set.call(this, key, value)
  }
  Set.prototype.add = function (key) {
    if (isLikeId(key)) collections.add(this)
    return add.call(this, key)
  }
  t.after(() => {
    Map.prototype.set = set
    Set.prototype.add = add
  })
  return () => [...collections].flatMap(one => [...one.keys()].filter(isLikeId).map(String))
}

async function dieHere(options: MetastoreOptions): Promise<number> {
  await using broker = await Metastore.open(options)
  const { nodeId } = await broker.status()
  const offset = await produce(broker, TP)
  const waiting = assert.rejects(consume(broker, TP, offset + 1))
  assert.equal(await consume(broker, TP, offset), 'tea')
  await broker.close({ abrupt: true })
  await waiting
  return nodeId
}

async function dieAsProcess(options: MetastoreOptions): Promise<number> {
  const child = fork(join(import.meta.dirname, 'stateless-process.js'), [JSON.stringify(options)])
  const exit = once(child, 'exit')
  const [nodeId] = await Promise.race([once(child, 'message'), exit])
  assert.ok(child.kill('SIGKILL'), 'it has exited by itself')
  await exit
  return nodeId
}

test('a hundred killed stateless nodes leave nothing behind', async t => {
  const bucket = await temporaryDirectory()
  t.after(() => rm(bucket, { recursive: true }))
  await using cluster = await TestCluster.start(
    3,
    { objectStore: `file:${bucket}`, durability: 'os' },
    { cluster: { electionTimeoutMs: 2000, heartbeatIntervalMs: 200 } },
  )
  const members = [...cluster.nodes.values()]
  const metrics = (): Promise<string[]> => Promise.all(members.map(node => node.metrics()))
  const files = (folder = ''): Promise<string[]> =>
    readdir(join(bucket, folder), { recursive: true })
  const sockets = (): number =>
    process.getActiveResourcesInfo().filter(name => name === 'TCPSocketWrap').length
  await metrics()
  await expectServing(members[0])
  const keys = watchKeys(t)

  const options = cluster.statelessOptions()
  const ids: number[] = []
  for (let i = 0; i < FLEET; i++) ids.push(await (i % 50 === 0 ? dieAsProcess : dieHere)(options))
  const anyId = new RegExp(ids.join('|'))

  // Each member dials the two others twice, and both ends are in this process.
  await until('only the members are connected', () => sockets() <= 3 * 2 * 2 * 2)
  for (const node of members) assert.equal((await node.status()).statelessNodes, 0)
  await until('the members have forgotten all ids', () => !anyId.test(String(keys())))
  assert.doesNotMatch(String([await metrics(), await files()]), anyId)
  await until('no scratch object is left', async () => !/probe-/.test(String(await files())))
  const ofCluster = (await files('cluster')).map(name => name.split(/[\\/]/).at(-1))
  assert.deepEqual(
    ofCluster.sort(),
    [options.clusterId, 'cluster.json', 'node', '1.json', '2.json', '3.json'].sort(),
  )

  await using last = await Metastore.open(options)
  await expectServing(last)
  assert.ok(keys().includes(String((await last.status()).nodeId)), 'a live node is seen')
})

test('the members collect the uncommitted upload of a killed stateless node', async () => {
  await using cluster = await TestCluster.start(1, {
    preregistrationTtlMs: 6000,
    garbageDelayMs: 0,
  })
  await using broker = await Metastore.open(cluster.statelessOptions())
  const objectId = await broker.newObjectId(TP)
  await broker.objects.put(objectId, Buffer.from('tea'))
  await broker.close({ abrupt: true })
  const member = cluster.node(1)
  await member.objects.get(objectId)
  await until('the object is gone', async () => {
    await sleep(500)
    await member.flush()
    await member.collectGarbage()
    return await member.objects.get(objectId).then(
      () => false,
      () => true,
    )
  })
})
