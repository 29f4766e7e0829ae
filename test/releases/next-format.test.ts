/**
 * Goal: a release with a new data format and new protocols works beside this one, and raises the
 * format only when all members and read replicas can read it. Then this release keeps out.
 * Method: the next release is a copy of this one with greater numbers.
 * @slow
 */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { DATA_FORMAT_DEFAULT, DATA_FORMAT_MAX, VERSION } from '../../src/codec/versions.ts'
import { SILENT } from '../../src/main/base/logger.ts'
import { until } from '../support/until.ts'
import { filesIn } from './files-in.ts'
import { MixedCluster, NODE_IDS } from './mixed-cluster.ts'
import { changedRelease, thisRelease } from './release-builds.ts'

const NEXT = DATA_FORMAT_MAX + 1
const TP = { topicId: '00112233-4455-4677-8899-aabbccddeeff', partition: 0 }

test('the packages have the version that the code names', async () => {
  const read = async (file: string): Promise<Record<string, Record<string, string>>> =>
    JSON.parse(await readFile(join(import.meta.dirname, '../../..', file), 'utf8'))
  const [root, broker] = [await read('package.json'), await read('broker/package.json')]
  const named = [root.version, broker.version, broker.dependencies.waymark]
  assert.deepEqual(named, [VERSION, VERSION, VERSION])
})

test('the next format waits for every member and read replica, then keeps this release out', async t => {
  const present = await thisRelease()
  const { release: next, remove } = await changedRelease([
    [/(\bVERSION =) ['"][\d.]+['"]/, "$1 '99.0.0'"],
    [/(\bDATA_FORMAT_MAX =) \d+/, `$1 ${NEXT}`],
    [/(\bDATA_FORMAT_DEFAULT =) \d+/, `$1 ${NEXT}`],
    [/(\bWIRE_VERSIONS = .*newest:) \d+/, '$1 99'],
    [/(\bADMIN_VERSIONS = .*newest:) \d+/, '$1 99'],
    // esbuild writes 5000 as 5e3.
    [/(\bFORMAT_LOOK_MS =) [\de]+/, '$1 50'],
  ])
  t.after(remove)
  let waitsFor = ''
  const info = (details: { waitsFor?: string[] }): void => {
    waitsFor = details.waitsFor?.join() ?? waitsFor
  }
  const logger = { ...SILENT, info }
  await using cluster = await MixedCluster.start([present, present, present], { logger })
  const formats = (): Promise<number[]> =>
    Promise.all([...cluster.nodes.values()].map(async node => (await node.status()).dataFormat))
  const replica = await cluster.readReplica(present)
  await cluster.readReplica(next)

  await cluster.run(1, next)
  await cluster.run(2, next)
  await until('all is well', async () => (await cluster.overview(1, present)).health === 'healthy')
  await cluster.node(3).records('r').put(TP, 'key', Uint8Array.of(7))
  const { members } = await cluster.overview(3, next)
  assert.deepEqual(
    members.map(({ version }) => version),
    ['99.0.0', '99.0.0', VERSION],
  )

  // A member that is down may come back as it was.
  await cluster.stop(3)
  waitsFor = ''
  await cluster.run(1, next)
  await until('node 3 is waited for', () => /^node 3,read replica [\w-]+$/.test(waitsFor))
  await cluster.run(3, next)
  await until('only the replica is waited for', () => /^read replica [\w-]+$/.test(waitsFor))
  assert.deepEqual(
    await formats(),
    NODE_IDS.map(() => DATA_FORMAT_DEFAULT),
  )

  // Node 3 misses the raise: its dataDir has the old format, the bucket the new one.
  await cluster.stop(3)
  await replica.close()
  await until('the format is raised', async () => (await formats()).every(one => one === NEXT))
  const metrics = await cluster.node(1).metrics()
  assert.match(metrics, /^waymark_build_info\{version="99\.0\.0"\} 1$/m)
  assert.match(metrics, new RegExp(`^waymark_data_format ${NEXT}$`, 'm'))
  const refusal = {
    code: 'NEWER_FORMAT',
    message: new RegExp(`data format ${NEXT} is newer than ${DATA_FORMAT_MAX}`),
  }
  const files = (): Promise<unknown> =>
    Promise.all(['node-3', 'bucket/cluster'].map(name => filesIn(join(cluster.directory, name))))
  const before = await files()
  await assert.rejects(cluster.run(3, present), refusal)
  await assert.rejects(cluster.readReplica(present), refusal)
  await assert.rejects(cluster.restore(present), refusal)
  assert.deepEqual(await files(), before)

  await cluster.run(3, next)
  await until('node 3 follows', async () => (await formats()).every(one => one === NEXT))
  await until('all is well', async () => (await cluster.overview(3, next)).health === 'healthy')
  assert.deepEqual(await cluster.node(3).records('r').get(TP, 'key'), Uint8Array.of(7))
  await assert.rejects(cluster.run(3, present), { ...refusal, message: /node-3.cluster\.json/ })
  await cluster.node(1).flush()
  const restored = await cluster.restore(next)
  const file = join(cluster.directory, `bucket/cluster/${restored.clusterId}/cluster.json`)
  assert.equal(JSON.parse(await readFile(file, 'utf8')).dataFormat, NEXT)
})
