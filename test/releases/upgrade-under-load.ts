/** The rolling upgrade of a cluster, and its clients, for the tests of all earlier releases. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { DATA_FORMAT_DEFAULT, VERSION } from '../../src/codec/versions.ts'
import type { Metastore, MetastoreError, ReadReplica } from '../../src/index.ts'
import { by, newRequest } from '../store/append/calls.ts'
import { until } from '../support/until.ts'
import { appending } from './appending.ts'
import { MixedCluster, NODE_IDS } from './mixed-cluster.ts'
import {
  COMMITS,
  DATA_FORMATS,
  type Release,
  releaseOf,
  thisRelease,
  type Version,
} from './release-builds.ts'
import { Warnings } from './warnings.ts'

const TOPIC_ID = '00112233-4455-4677-8899-aabbccddeeff'
/** Enough to have some in every shard. */
export const PARTITIONS = 12
export const WRITES_A_STEP = 5
/** Between two appends of a client: keeps the store small on a slow machine. */
const PAUSE_MS = 200

/** Appends one extent after the other to its partition, and a record for each, by every node. */
export class Client {
  /** The object of each offset that was acknowledged. */
  readonly objectIds: string[] = []
  readonly #cluster: MixedCluster
  readonly #tp: { topicId: string; partition: number }
  readonly #isProducer: boolean
  #turns = 0

  /** @param isProducer whether it calls append() and planFetch(), which need 0.9.0 */
  constructor(cluster: MixedCluster, partition: number, isProducer = false) {
    this.#isProducer = isProducer
    this.#cluster = cluster
    this.#tp = { topicId: TOPIC_ID, partition }
  }

  async append(): Promise<void> {
    const [tp, offset] = [this.#tp, this.objectIds.length]
    const objectId = await (this.#isProducer ? this.#produce(offset) : this.#commit(offset))
    await this.#repeated(node => node.records('r').put(tp, String(offset), Buffer.from(objectId)))
    this.objectIds.push(objectId)
    const found = await this.#repeated(node => node.findByOffset(tp, offset))
    assert.equal(found.objectId, objectId)
  }

  async check(store: Metastore | ReadReplica): Promise<void> {
    assert.equal((await store.getOffsets(this.#tp)).nextOffset, this.objectIds.length)
    const found: string[] = []
    for await (const { objectId } of store.extents(this.#tp)) found.push(objectId)
    assert.deepEqual(found, this.objectIds)
    const records = await store.records('r').getMany(
      this.#tp,
      found.map((_, i) => String(i)),
    )
    assert.deepEqual(
      records.map(record => Buffer.from(record ?? []).toString()),
      found,
    )
  }

  async #commit(offset: number): Promise<string> {
    const [objectId] = await this.#repeated(node => node.preregisterObjects(this.#tp, 1))
    const [request, requestId] = [appending(this.#tp, offset, objectId), randomUUID()]
    await this.#repeated(node => node.addObjects(request, { requestId }))
    return objectId
  }

  /** Sends the previous batch again with the new one, while a fetch waits on another node. */
  async #produce(offset: number): Promise<string> {
    const topicPartition = this.#tp
    const sequences = offset === 0 ? [0] : [offset - 1, offset]
    const batches = sequences.map(sequence => ({ ...by(7, 0, sequence), topicPartition }))
    const request = await this.#repeated(node => newRequest(node, ...batches))
    const [, results] = await Promise.all([
      this.#repeated(async node => {
        const [plan] = await node.planFetch([{ topicPartition, offset }], { waitMs: 60_000 })
        // close() ends a wait with an empty plan.
        if (![...this.#cluster.nodes.values()].includes(node)) return
        assert.equal('extents' in plan && plan.extents[0]?.objectId, request.objectId)
      }),
      this.#repeated(node => node.append(request)),
    ])
    assert.deepEqual(
      results.map(({ status, baseOffset }) => [status, baseOffset]),
      sequences.map(sequence => [sequence < offset ? 'duplicate' : 'appended', sequence]),
    )
    return request.objectId
  }

  #repeated<T>(call: (node: Metastore) => Promise<T>): Promise<T> {
    return repeated(() => {
      const nodes = [...this.#cluster.nodes.values()]
      return call(nodes[this.#turns++ % nodes.length])
    })
  }
}

/** Each release has its own class of errors, so they are told by their fields. */
export async function repeated<T>(call: () => Promise<T>): Promise<T> {
  for (let attempts = 1; ; attempts++) {
    try {
      return await call()
    } catch (error) {
      const { retryable, code } = error as MetastoreError
      if (attempts === 50 || !(retryable || code === 'CLOSED')) throw error
      await sleep(20)
    }
  }
}

export const NO_HISTORY = 'the checkout lacks the git history of the earlier releases'

export async function releasesOf(...versions: Version[]): Promise<Release[] | undefined> {
  const releases = await Promise.all(versions.map(version => releaseOf(COMMITS[version])))
  return releases.every(release => release !== undefined) ? releases : undefined
}

/**
 * @param oldestVersion that of the release which one node runs for a step in between
 * @param producers how many of the clients are idempotent producers
 */
export async function upgradeUnderLoad(
  t: TestContext,
  version: Version,
  oldestVersion: Version,
  producers = 0,
): Promise<void> {
  const [releases, present] = [await releasesOf(version, oldestVersion), await thisRelease()]
  if (releases === undefined) return t.skip(NO_HISTORY)
  const [old, oldest] = releases
  const oldFormat = DATA_FORMATS[version]
  const earlier = version === oldestVersion ? [old] : releases
  const logger = new Warnings()
  await using cluster = await MixedCluster.start([old, old, old], {
    logger,
    tailIntervalMs: 1000,
    durability: 'os',
  })
  const clients = Array.from(
    { length: PARTITIONS },
    (_, i) => new Client(cluster, i, i < producers),
  )
  const oldReplicas = await Promise.all(earlier.map(release => cluster.readReplica(release)))
  const replica = await cluster.readReplica(present)
  const replicas = [...oldReplicas, replica]
  let isWriting = true
  const writing = Promise.all(
    clients.map(async client => {
      while (isWriting) await client.append().then(() => sleep(PAUSE_MS))
    }),
  )
  const work = async (): Promise<void> => {
    for (const release of earlier) {
      const isHealthy = async () => (await cluster.overview(1, release)).health === 'healthy'
      await until('all is well', isHealthy)
    }
    for (const nodeId of NODE_IDS) {
      await repeated(() => cluster.node(nodeId).transferLeadership(nodeId - 1, nodeId))
    }
    const goals = clients.map(({ objectIds }) => objectIds.length + WRITES_A_STEP)
    await until('all write', () => clients.every((one, i) => one.objectIds.length >= goals[i]))
    await repeated(() => cluster.node(1).flush())
    await repeated(() => cluster.node(2).compact())
    await repeated(() => cluster.node(3).collectGarbage())
    await repeated(() => cluster.node(1).checkpoint(randomUUID()))
  }
  const versions = async (): Promise<unknown> =>
    (await cluster.overview(1, present)).members.map(({ version }) => version)
  const upgrade = async (): Promise<void> => {
    await work()
    await cluster.run(1, present)
    await work()
    assert.deepEqual(await versions(), [VERSION, version, version])
    await cluster.run(2, present)
    await work()
    await cluster.run(2, oldest)
    await work()
    assert.deepEqual(await versions(), [VERSION, oldestVersion, version])
    await cluster.run(2, present)
    if (version !== oldestVersion) await cluster.run(1, old)
    await work()
    if (version !== oldestVersion) await cluster.run(1, present)
    await cluster.run(3, present, {}, { dataFormatMax: oldFormat })
    await work()
    assert.deepEqual(await versions(), [VERSION, VERSION, VERSION])
  }
  const ended = await Promise.allSettled([
    writing,
    upgrade().finally(() => {
      isWriting = false
    }),
  ])
  for (const end of ended) if (end.status === 'rejected') throw end.reason

  await repeated(() => cluster.node(1).flush())
  for (const one of replicas) await one.refresh()
  const restored = []
  for (const release of [...earlier, present]) restored.push(await cluster.restore(release))
  for (const store of [...cluster.nodes.values(), ...replicas, ...restored]) {
    await Promise.all(clients.map(client => repeated(() => client.check(store))))
  }

  if (oldFormat === DATA_FORMAT_DEFAULT) {
    for (const nodeId of NODE_IDS) await cluster.run(nodeId, old)
    await Promise.all(clients.map(client => client.append()))
    for (const node of cluster.nodes.values()) {
      await Promise.all(clients.map(client => repeated(() => client.check(node))))
      assert.equal((await node.status()).dataFormat, DATA_FORMAT_DEFAULT)
    }
    // Older releases have other words for the usual warnings.
    if (version === '0.11.0') assert.deepEqual(logger.unusual, [])
    return
  }

  for (const one of oldReplicas) await one.close()
  const staying = { dataDir: join(cluster.directory, 'node-1'), objectStore: cluster.objectStore }
  for (const copy of restored) {
    await copy.close()
    await present.Metastore.retire(staying, copy.clusterId)
  }
  // Now only the option of node 3 keeps the way back open.
  await cluster.run(1, present)
  await until('node 3 alone holds the format', async () => {
    const { notes = [] } = await cluster.overview(1, present)
    return notes.some(note => note.includes(`held by node 3 (dataFormatMax ${oldFormat}).`))
  })
  for (const release of earlier) {
    await cluster.run(1, release)
    await Promise.all(clients.map(client => repeated(() => client.check(cluster.node(1)))))
  }
  await cluster.run(3, present)
  await until('node 1 alone holds the format', async () => {
    const { notes = [] } = await cluster.overview(3, present)
    return notes.some(note => note.includes(`held by node 1 (release ${oldestVersion}).`))
  })
  await cluster.run(1, present)
  await until('the format is raised', async () => {
    return (await cluster.node(1).status()).dataFormat === DATA_FORMAT_DEFAULT
  })
  // Tables of both versions lie side by side.
  await Promise.all(clients.map(client => client.append()))
  await repeated(() => cluster.node(1).flush())
  await replica.refresh()
  await Promise.all(clients.map(client => repeated(() => client.check(replica))))
  const message = new RegExp(`data format ${DATA_FORMAT_DEFAULT} is newer than ${oldFormat}`)
  for (const release of earlier) {
    await assert.rejects(cluster.readReplica(release), { code: 'NEWER_FORMAT', message })
    await assert.rejects(cluster.run(1, release), { code: 'NEWER_FORMAT', message })
  }
}
