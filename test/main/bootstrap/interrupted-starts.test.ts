/**
 * Goal: however often a creation, a join or a restore is interrupted, the next attempt succeeds and
 * leaves one new cluster in the bucket.
 * Method: the steps of a start up to its claim, on real files and a bucket in memory. From one step
 * on, every call of the bucket and every change of a name fails, as for a process that has died.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { after, before, mock, test } from 'node:test'
import { claimKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { Metastore, MetastoreError, type MetastoreOptions } from '../../../src/index.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import { DataDir } from '../../../src/main/bootstrap/data-dir.ts'
import { NodeClaim } from '../../../src/main/bootstrap/node-claim.ts'
import { openCluster } from '../../../src/main/bootstrap/open-cluster.ts'
import { clusterIdsIn } from '../../../src/main/bootstrap/read-cluster.ts'
import { readState } from '../../../src/main/cli/offline/dump.ts'
import { loadDump, splitCluster } from '../../../src/main/cli/offline/load.ts'
import { unfinishedLoads } from '../../../src/main/lineage/load-marks.ts'
import { checkOptions } from '../../../src/main/options/options.ts'
import type { IoRunner } from '../../../src/main/threads/io-pool.ts'
import type { IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { makeThrowawayDirectory } from '../../../src/shared/files/temporary-directory.ts'
import { runIoTask } from '../../../src/workers/io/run-io-task.ts'
import { linesOf } from '../cli/offline/dumping.ts'

const NO_CACHE = { write: async () => false, writeRange: async () => false }
const ADDRESS = { host: '127.0.0.1', port: 4100 }
/** No other member is asked, and nothing listens. */
const CLUSTER = { nodeId: 1, listen: ADDRESS, members: [{ nodeId: 1, ...ADDRESS }] }
/** Not retryable, so nothing waits for it to pass. */
const DIED = new MetastoreError('INVALID_REQUEST', 'the process has died')

const root = await makeThrowawayDirectory('waymark-test-')
let stepsLeft = Number.POSITIVE_INFINITY
let source = { clusterId: '', objects: new Map<string, Uint8Array>(), lines: [] as string[] }

function step(): void {
  if (stepsLeft-- <= 0) throw DIED
}

/** One dataDir and its bucket. */
class Site {
  readonly path = join(root.path, randomUUID())
  readonly bucket = new MemoryObjectStore()
  readonly #running = new Set<Promise<unknown>>()
  #diesAfterPublishing = false
  readonly io = {
    run: async (task: IoTask) => {
      step()
      const isPublishing = task.type === 'create' && task.key.endsWith('/cluster.json')
      if (isPublishing && this.#diesAfterPublishing) stepsLeft = 0
      const context = { bucket: this.bucket, deadlineMs: 60_000, cacheOf: () => NO_CACHE }
      const running = runIoTask(task, context)
      this.#running.add(running)
      return await running
    },
  } as IoRunner

  static async withSource(): Promise<Site> {
    const site = new Site()
    for (const [key, bytes] of source.objects) await site.bucket.put(key, bytes)
    return site
  }

  /** Opens as `how` says, or only reopens if an earlier attempt has finished dataDir. */
  async start(how: 'open' | 'restore' | 'load', more: Partial<MetastoreOptions>): Promise<string> {
    const base = {
      dataDir: this.path,
      objectStore: 'memory:unused',
      logBytesMax: 65536,
      logger: SILENT,
    }
    const options = checkOptions({ ...base, shards: 2, ...more })
    const { io } = this
    if (how === 'load' && !(await DataDir.isCreated(this.path))) {
      await loadDump(io, options, source.lines)
    }
    const dataDir = await DataDir.open(this.path)
    try {
      const isRestore = how === 'restore' && !(await DataDir.isCreated(this.path))
      const restore = { sourceId: source.clusterId, at: 'latest', isPartial: false } as const
      const { cluster } = await openCluster(options, dataDir, io, isRestore ? restore : undefined)
      await NodeClaim.take({ dataDir, io, cluster, options, onLost: assert.fail })
      return cluster.clusterId
    } finally {
      dataDir.close()
    }
  }

  /** Does nothing if an earlier attempt has finished dataDir. @param lines null: needs no dump */
  async split(clusterId: string | undefined, lines: string[] | null = source.lines): Promise<void> {
    const options = checkOptions({
      dataDir: this.path,
      objectStore: 'memory:unused',
      logBytesMax: 65536,
      ...(clusterId && { clusterId }),
    })
    if (await DataDir.isCreated(this.path)) return
    if (lines === null) await splitCluster(this.io, options, source.clusterId, { factor: 2 })
    else await loadDump(this.io, options, lines, { factor: 2 })
  }

  /** @returns false if `attempt` has needed no more than these steps */
  async isInterrupted(steps: number, attempt: () => Promise<unknown>): Promise<boolean> {
    stepsLeft = steps
    try {
      await attempt()
      return false
    } catch (error) {
      if (stepsLeft >= 0) throw error
      return true
    } finally {
      await Promise.allSettled(this.#running)
      stepsLeft = Number.POSITIVE_INFINITY
    }
  }

  /** Interrupts the attempt right after it has put its cluster into the bucket. */
  async publishOnly(attempt: () => Promise<unknown>): Promise<string> {
    const known = await clusterIdsIn(this.io)
    this.#diesAfterPublishing = true
    assert.ok(await this.isInterrupted(Number.POSITIVE_INFINITY, attempt))
    this.#diesAfterPublishing = false
    return (
      (await clusterIdsIn(this.io)).find(id => !known.includes(id)) ?? assert.fail('no cluster')
    )
  }

  async lines(from: Parameters<typeof readState>[1]): Promise<string[]> {
    const state = await readState(this.io, from)
    return await linesOf(this.io, state)
  }
}

before(async () => {
  const site = new Site()
  const options = { dataDir: site.path, objectStore: site.bucket, shards: 2, workers: 1 }
  await using store = await Metastore.open({ ...options, sharedObjects: true })
  const topicId = randomUUID()
  const put = (key: string): Promise<unknown> =>
    store.partition(topicId, 0).records('a').put(key, Uint8Array.of(1))
  await put('flushed')
  await store.flush()
  await put('shipped')
  await store.shipTail()
  await store.close()
  const { clusterId } = store
  source = { clusterId, objects: new Map(), lines: await site.lines({ clusterId, at: 'latest' }) }
  assert.equal(source.lines.filter(line => line.includes('"record"')).length, 2)
  for (const key of await site.io.run({ type: 'keys', prefix: '' })) {
    source.objects.set(key, (await site.bucket.get(key)) as Uint8Array)
  }
  for (const name of ['open', 'rename', 'mkdir', 'rm'] as const) {
    const original = fs.promises[name] as (...args: unknown[]) => Promise<unknown>
    mock.method(fs.promises, name, async (...args: unknown[]) => {
      if (String(args[0]).startsWith(root.path)) step()
      return await original(...args)
    })
  }
  syncBuiltinESMExports()
})

after(() => root.remove())

const CASES = [
  ['a creation', 'open', {}],
  ['a creation with a clusterId', 'open', { clusterId: randomUUID() }],
  ['a join', 'open', { cluster: CLUSTER }],
  ['a restore', 'restore', {}],
  ['a restore with a clusterId', 'restore', { clusterId: randomUUID() }],
  ['a load', 'load', {}],
] as const

for (const [name, how, more] of CASES) {
  test(`${name} succeeds after two interruptions at any step`, async () => {
    const sourceIds = how === 'open' ? [] : [source.clusterId]
    let steps = 0
    for (; ; steps++) {
      const site = how === 'open' ? new Site() : await Site.withSource()
      const attempt = (): Promise<string> => site.start(how, more)
      if (!(await site.isInterrupted(steps, attempt))) break
      await site.isInterrupted(steps, attempt)
      const clusterId = await attempt()
      const message = `after ${steps} steps`
      const expected = [...sourceIds, clusterId].sort()
      assert.deepEqual((await clusterIdsIn(site.io)).sort(), expected, message)
      if (how !== 'open') {
        const rows = (await site.lines({ dataDir: site.path })).slice(1)
        assert.deepEqual(rows, source.lines.slice(1), message)
      }
      fs.rmSync(site.path, { recursive: true })
    }
    assert.ok(steps > 15, `${steps} steps`)
  })
}

/** The dump of the source with one more object. */
function withObject(objectId: string): string[] {
  const sizes = { footerPosition: 0, sizeBytes: 0, totalDataBytes: 0, removedDataBytes: 0 }
  const rest = { liveExtents: 0, updatedAt: 1, contentHash: [0, 0], dropped: [], shard: 0 }
  return [
    ...source.lines,
    JSON.stringify({ type: 'object', objectId, state: 'preregistered', ...sizes, ...rest }),
  ]
}

test('a split succeeds with the same config after two interruptions at any step', async () => {
  const [clusterId, objectId] = [randomUUID(), randomUUID()]
  const lines = withObject(objectId)
  const whole = await Site.withSource()
  await whole.split(clusterId, lines)
  const [, ...expected] = await whole.lines({ clusterId, at: 'latest' })
  let steps = 0
  for (; ; steps++) {
    const site = await Site.withSource()
    const attempt = (): Promise<void> => site.split(clusterId, lines)
    if (!(await site.isInterrupted(steps, attempt))) break
    await site.isInterrupted(steps, attempt)
    await attempt()
    for (const from of [{ dataDir: site.path }, { clusterId, at: 'latest' }] as const) {
      const [header, ...rows] = await site.lines(from)
      assert.deepEqual(
        [JSON.parse(header).sharedUpTo, rows],
        [objectId, expected],
        `${steps} steps`,
      )
    }
    assert.deepEqual(await site.lines({ clusterId: source.clusterId, at: 'latest' }), source.lines)
    fs.rmSync(site.path, { recursive: true })
  }
  assert.ok(steps > 30, `${steps} steps`)
})

for (const clusterId of [randomUUID(), undefined]) {
  const config = clusterId ? 'a clusterId' : 'no clusterId'
  test(`a split without a dump and with ${config} survives interruptions at any step`, async () => {
    const whole = await Site.withSource()
    await whole.split(clusterId)
    const [, ...expected] = await whole.lines({ dataDir: whole.path })
    let steps = 0
    for (; ; steps++) {
      const site = await Site.withSource()
      const message = `after ${steps} steps`
      const attempt = (): Promise<void> => site.split(clusterId, null)
      if (!(await site.isInterrupted(steps, attempt))) break
      if (await DataDir.isBeingCreated(site.path)) {
        const start = site.start('open', { shards: 4, ...(clusterId && { clusterId }) })
        await assert.rejects(start, { code: 'CONFLICT' }, message)
      }
      await site.isInterrupted(steps, attempt)
      await attempt()
      const newId = await site.start('open', { shards: 4 })
      const ids = (await clusterIdsIn(site.io)).sort()
      assert.deepEqual(ids, [source.clusterId, newId].sort(), message)
      for (const from of [{ dataDir: site.path }, { clusterId: newId, at: 'latest' }] as const) {
        assert.deepEqual((await site.lines(from)).slice(1), expected, message)
      }
      for (const [key, bytes] of source.objects) {
        assert.deepEqual(await site.bucket.get(key), bytes, message)
      }
      fs.rmSync(site.path, { recursive: true })
    }
    assert.ok(steps > 30, `${steps} steps`)
  })
}

test('a split continues with another dump only until it has published its cluster', async () => {
  const [clusterId, objectId] = [randomUUID(), randomUUID()]
  const site = await Site.withSource()
  for (let steps = 0; !(await DataDir.isBeingCreated(site.path)); steps++) {
    await site.isInterrupted(steps, () => site.split(clusterId))
  }
  const lines = withObject(objectId)
  await site.publishOnly(() => site.split(clusterId, lines))
  for (const other of [source.lines, lines.map(line => line.replace('shipped', 'changed'))]) {
    await assert.rejects(site.split(clusterId, other), { code: 'CONFLICT' })
  }
  await site.split(clusterId, lines)
  assert.equal(JSON.parse((await site.lines({ clusterId, at: 'latest' }))[0]).sharedUpTo, objectId)
})

test('a creation continues with the cluster that it has put into the bucket', async () => {
  const site = new Site()
  const begun = await site.publishOnly(() => site.start('open', {}))
  assert.equal(await site.start('open', {}), begun)
})

for (const more of [{ shards: 3 }, { clusterId: randomUUID() }, { cluster: CLUSTER }]) {
  test(`a creation is given up for one with other ${Object.keys(more)}`, async () => {
    const site = new Site()
    await site.publishOnly(() => site.start('open', {}))
    const clusterId = await site.start('open', more)
    assert.deepEqual(await clusterIdsIn(site.io), [clusterId])
  })
}

test('a restore that is interrupted while it retires an earlier attempt leaves one cluster', async () => {
  for (let steps = 0, isListed = true; isListed; steps++) {
    const site = await Site.withSource()
    const attempt = (): Promise<string> => site.start('restore', {})
    const begun = await site.publishOnly(attempt)
    await site.isInterrupted(steps, attempt)
    isListed = (await clusterIdsIn(site.io)).includes(begun)
    const expected = [source.clusterId, await attempt()].sort()
    assert.deepEqual((await clusterIdsIn(site.io)).sort(), expected, `after ${steps} steps`)
  }
})

test('an unfinished cluster stays if a node has opened it, or may be joining it', async () => {
  for (const first of [{}, { cluster: CLUSTER }]) {
    const site = new Site()
    const begun = await site.publishOnly(() => site.start('open', first))
    if (first.cluster === undefined) await site.bucket.put(claimKey(begun, 1), Uint8Array.of(1))
    for (let steps = 0; !(await DataDir.isBeingCreated(site.path)); steps++) {
      await site.isInterrupted(steps, () => site.start('open', first))
    }
    await site.start('open', { ...first, clusterId: randomUUID() })
    assert.ok((await clusterIdsIn(site.io)).includes(begun))
  }
})

test('open() does not finish an interrupted restore with an empty log', async () => {
  const site = await Site.withSource()
  await site.publishOnly(() => site.start('restore', {}))
  await assert.rejects(site.start('open', {}), { code: 'CONFLICT', message: /run it again/ })
})

test('no node starts in the place of a restore that was interrupted twice', async () => {
  const more = { clusterId: randomUUID(), cluster: CLUSTER }
  const refusal = { code: 'CONFLICT', message: /restore .* has not finished.*"waymark retire / }
  /** Starts a node with an empty dataDir, unless the restore has published its whole cluster. */
  const expectGuarded = async (site: Site): Promise<void> => {
    const path = join(root.path, randomUUID())
    const options = checkOptions({ dataDir: path, objectStore: 'memory:unused', ...more })
    const isListed = (await clusterIdsIn(site.io)).includes(more.clusterId)
    if (isListed && (await unfinishedLoads(site.io)).length === 0) {
      const rows = await site.lines({ clusterId: more.clusterId, at: 'latest' })
      return assert.match(rows.join(), /flushed/)
    }
    const dataDir = await DataDir.open(path)
    await assert
      .rejects(openCluster(options, dataDir, site.io), refusal)
      .finally(() => dataDir.close())
  }
  let begun = 0
  for (let steps = 0; ; steps++) {
    const site = await Site.withSource()
    const attempt = (): Promise<string> => site.start('restore', more)
    if (!(await site.isInterrupted(steps, attempt))) break
    if (!(await DataDir.isBeingCreated(site.path))) continue
    await expectGuarded(site)
    // Of the first attempt that dataDir shows, the second is interrupted at each step.
    for (let again = 0; begun === 0 && (await site.isInterrupted(again, attempt)); again++) {
      await expectGuarded(site)
    }
    begun++
  }
  assert.ok(begun > 10, `${begun} steps`)
})
