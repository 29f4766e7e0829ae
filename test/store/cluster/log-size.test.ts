/**
 * Goal: after a flush, the log on each node's disk is less than twice `logBytesMax`, even if some
 * shards are idle, led elsewhere or have left the node; also after a restart.
 * Method: small limits, many times as many bytes written, and the sizes of the files.
 * @slow
 */
import assert from 'node:assert/strict'
import { readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metastore, type TopicPartition } from '../../../src/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'
import { bytes, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const MIB = 1024 * 1024
const VALUE_BYTES = MIB / 64
const OPTIONS = { logBytesMax: MIB, durability: 'os', tailIntervalMs: null } as const

async function sizeOfLog(dataDir: string): Promise<number> {
  const directory = join(dataDir, 'log')
  const sizes = (await readdir(directory)).map(async name => {
    // The file may have been removed since.
    const found = await stat(join(directory, name)).catch(() => undefined)
    return found?.size ?? 0
  })
  return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0)
}

async function expectShortLog(
  dataDir: string,
  logBytesMax: number = OPTIONS.logBytesMax,
): Promise<void> {
  const isShort = async (): Promise<boolean> => (await sizeOfLog(dataDir)) < 2 * logBytesMax
  await until(`the log in ${dataDir} is short`, isShort)
}

/** Writes so many bytes, to the places in turn. */
async function write(
  node: Metastore,
  places: readonly TopicPartition[],
  mebibytes: number,
): Promise<void> {
  const value = new Uint8Array(VALUE_BYTES).fill(7)
  for (let i = 0; i < mebibytes; i++) {
    const puts = Array.from({ length: MIB / VALUE_BYTES }, (_, key) =>
      node.records('k').put(places[key % places.length], `key ${key}`, value),
    )
    await Promise.all(puts)
  }
}

test('a shard that was never written to does not hold the log', {
  timeout: 60_000,
}, async () => {
  const dataDir = await temporaryDirectory()
  const open = (): Promise<Metastore> =>
    Metastore.open({ ...OPTIONS, dataDir, objectStore: `memory:${dataDir}`, shards: 2 })
  let store = await open()
  try {
    await write(store, PLACES.slice(0, 1), 4)
    await store.flush()
    await expectShortLog(dataDir)
    await store.close()
    store = await open()
    await write(store, PLACES.slice(0, 1), 4)
    await store.flush()
    await expectShortLog(dataDir)
    assert.equal((await store.records('k').get(PLACES[0], 'key 3'))?.length, VALUE_BYTES)
  } finally {
    await store.close()
    await rm(dataDir, { recursive: true })
  }
})

test('an idle shard holds the log of no follower', { timeout: 60_000 }, async () => {
  await using cluster = await TestCluster.start(3, OPTIONS)
  for (const tp of PLACES) await cluster.node(1).records('k').put(tp, 'idle', bytes('row'))
  await cluster.node(1).flush()
  await write(cluster.node(1), PLACES.slice(0, 1), 4)
  await cluster.node(1).flush()
  for (const nodeId of [1, 2, 3]) await expectShortLog(cluster.directoryOf(nodeId))
  await cluster.close(3)
  await cluster.open(3)
  await expectShortLog(cluster.directoryOf(3))
  for (const tp of PLACES) {
    assert.deepEqual(await cluster.node(3).records('k').get(tp, 'idle'), bytes('row'))
  }
})

test('shards that have left a node do not hold its log', { timeout: 90_000 }, async () => {
  const options = { ...OPTIONS, logBytesMax: 7 * MIB, shards: 4 }
  await using cluster = await TestCluster.start(3, options)
  const places = Array.from({ length: 64 }, (_, partition) => ({ ...PLACES[0], partition }))
  // For each partition more than a new segment copies, but not enough for a flush.
  await write(cluster.node(1), places, 6)
  const added = await cluster.join()
  // One shard leaves each of the old nodes.
  await cluster.node(1).changeMembers({ add: [added] })
  await write(cluster.node(1), places, 10)
  await cluster.node(1).flush()
  for (const nodeId of [1, 2, 3, 4]) {
    await expectShortLog(cluster.directoryOf(nodeId), options.logBytesMax)
  }
  // The shards come back.
  await cluster.node(2).changeMembers({ remove: [4] })
  await cluster.close(4)
  for (const nodeId of [1, 2, 3]) {
    const records = cluster.node(nodeId).records('k')
    const found = await Promise.all(places.map((tp, i) => records.get(tp, `key ${i}`)))
    assert.ok(found.every(value => value?.length === VALUE_BYTES))
  }
})
