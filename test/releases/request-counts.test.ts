/**
 * Goal: a write costs no more requests to the bucket than in 0.12.0, and a start or a connection at
 * most five more, however many shards there are.
 * Method: both releases go through the same steps on a bucket that counts. No timer uses the bucket,
 * but an election on a busy machine does, so a step that exceeds its limit gets further attempts.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import type { Metastore } from '../../src/index.ts'
import { append, partitionOf } from '../store/append/calls.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'
import { until } from '../support/until.ts'
import { MixedCluster, NODE_IDS } from './mixed-cluster.ts'
import { COMMITS, type Release, releaseOf, thisRelease } from './release-builds.ts'
import { repeated } from './upgrade-under-load.ts'

/** Of a start, and of a connection. */
const EXTRA = 5
/** More than EXTRA, so that one request for each shard exceeds it. */
const SHARDS = 8
const WRITES = 10
const ATTEMPTS = 4
const TP = partitionOf(0)
const OPTIONS = {
  ...{ shards: SHARDS, workers: 1, sharedObjects: true, durability: 'os' as const },
  ...{ tailIntervalMs: 3_600_000, garbageIntervalMs: null },
}

/** Runs a step. @param extra the requests that it may make beyond those of 0.12.0 */
type Measure = (name: string, extra: number, step: () => Promise<unknown>) => Promise<void>
type Steps = (release: Release, bucket: TestBucket, measure: Measure) => Promise<void>

async function compare(t: TestContext, steps: Steps): Promise<void> {
  const [old, present] = [await releaseOf(COMMITS['0.12.0']), await thisRelease()]
  if (old === undefined) return t.skip('the checkout lacks the commit of 0.12.0')
  const [before, now, extras] = [0, 1, 2].map(() => new Map<string, number>())
  const run = (release: Release, least: Map<string, number>): Promise<void> => {
    const bucket = new TestBucket()
    return steps(release, bucket, async (name, extra, step) => {
      const start = bucket.count()
      await step()
      least.set(name, Math.min(least.get(name) ?? Number.POSITIVE_INFINITY, bucket.count() - start))
      extras.set(name, extra)
    })
  }
  const excessive = (): string[] =>
    [...extras].flatMap(([name, extra]) =>
      Number(now.get(name)) > Number(before.get(name)) + extra ? name : [],
    )
  for (
    let attempt = 0;
    attempt === 0 || (attempt < ATTEMPTS && excessive().length > 0);
    attempt++
  ) {
    await run(old, before)
    await run(present, now)
  }
  const lineOf = (name: string): string =>
    `${name}: ${now.get(name)}, and ${before.get(name)} in 0.12.0`
  for (const name of extras.keys()) t.diagnostic(lineOf(name))
  assert.deepEqual(excessive().map(lineOf), [])
}

/** When each shard has taken a write, its leader has begun its work. */
async function reachAllShards(store: Metastore): Promise<void> {
  const left = new Set(Array(SHARDS).keys())
  for (let partition = 0; left.size > 0; partition++) {
    const tp = partitionOf(partition)
    if (!left.delete(store.shardOf(tp))) continue
    await repeated(() => store.records('r').put(tp, 'key', Buffer.from(randomUUID())))
  }
}

async function measureWrites(where: string, store: Metastore, measure: Measure): Promise<void> {
  const write = async (isShipped: boolean): Promise<void> => {
    await repeated(() => append(store, { topicPartition: TP }))
    if (isShipped) await repeated(() => store.shipTail({ shard: store.shardOf(TP) }))
  }
  await write(true)
  // The least of each kind counts, because a shard may move to its preferred leader meanwhile.
  for (const isShipped of [false, true, false, true, false, true]) {
    await measure(`${WRITES} writes ${where}${isShipped ? ', each shipped' : ''}`, 0, async () => {
      for (let i = 0; i < WRITES; i++) await write(isShipped)
    })
  }
}

test('a single node', t =>
  compare(t, async ({ Metastore }, objectStore, measure) => {
    const dataDir = await temporaryDirectory()
    t.after(() => rm(dataDir, { recursive: true }))
    let store: Metastore | undefined
    const start = async (): Promise<void> => {
      store = await Metastore.open({ ...OPTIONS, dataDir, objectStore })
      await reachAllShards(store)
    }
    try {
      await measure('the first start', EXTRA, start)
      await measureWrites('alone', store as Metastore, measure)
      await store?.close()
      await measure('a start after a shutdown', EXTRA, start)
      await store?.close({ abrupt: true })
      await measure('a start after a crash', EXTRA, start)
    } finally {
      await store?.close()
    }
  }))

test('three members and a stateless node', t =>
  compare(t, async (release, objectStore, measure) => {
    const settings = { electionTimeoutMs: 2000 }
    let started: MixedCluster | undefined
    await measure('three first starts, with three connections', 6 * EXTRA, async () => {
      started = await MixedCluster.start(
        [release, release, release],
        { ...OPTIONS, objectStore },
        settings,
      )
      await reachAllShards(started.node(1))
    })
    await using cluster = started as MixedCluster
    const areConnected = (store: Metastore): boolean =>
      store.members().every(({ isConnected }) => isConnected)
    for (const node of cluster.nodes.values()) {
      await until('the format has risen', async () => (await node.status()).dataFormat === 5)
    }
    await measureWrites('at a member', cluster.node(1), measure)
    let stateless: Metastore | undefined
    await measure('a stateless start, with three connections', 4 * EXTRA, async () => {
      stateless = await cluster.stateless(release)
      await reachAllShards(stateless)
      await until(() => areConnected(stateless as Metastore))
    })
    await measureWrites('at a stateless node', stateless as Metastore, measure)
    await stateless?.close()

    for (const abrupt of [false, true]) {
      const after = abrupt ? 'after a crash' : 'after a shutdown'
      await Promise.all(NODE_IDS.map(nodeId => cluster.stop(nodeId, { abrupt })))
      await measure(`a member's start ${after}`, EXTRA, () => cluster.run(1, release, settings))
      await measure(`two more starts ${after}, with three connections`, 5 * EXTRA, async () => {
        for (const nodeId of [2, 3]) await cluster.run(nodeId, release, settings)
        await reachAllShards(cluster.node(1))
        for (const node of cluster.nodes.values()) await until(() => areConnected(node))
      })
    }
  }))
