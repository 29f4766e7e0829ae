/** The nodes of one cluster, and the writes that it must have. */
import assert from 'node:assert/strict'
import { objectKey } from '../../../../src/codec/bucket/bucket-layout.ts'
import type { ClusterFile } from '../../../../src/codec/bucket/cluster-file.ts'
import { MetastoreError } from '../../../../src/codec/errors.ts'
import type { Metastore, TopicPartition } from '../../../../src/index.ts'
import type { MemoryObjectStore } from '../../../../src/shared/bucket/stores/memory-object-store.ts'
import { partitionOf, requestOf } from '../../../store/append/calls.ts'
import type { Site } from '../../chains/site.ts'
import { extentsOf } from '../cluster.ts'
import type { Node } from './node.ts'

export type Stop = 'close' | 'kill' | 'power cut'

/** An acknowledged write. */
export interface Write {
  readonly partition: number
  readonly offset: number
  readonly objectId: string
}

export class Deployment {
  readonly clusterId: string
  /** The members. */
  nodes: Node[]
  /** Also those that it has inherited. */
  readonly writes: Write[]
  /** By name: the writes that it has. */
  readonly checkpoints: Map<string, readonly Write[]> = new Map()
  #file: ClusterFile | undefined
  readonly #site: Site

  constructor(site: Site, clusterId: string, nodes: Node[], writes: readonly Write[]) {
    this.#site = site
    this.clusterId = clusterId
    this.nodes = nodes
    this.writes = [...writes]
  }

  /** From the first time that it is healthy. */
  get file(): ClusterFile {
    return this.#file ?? assert.fail('the cluster has never run')
  }

  /** That of the majority. */
  get bucket(): MemoryObjectStore {
    const all = this.nodes.map(({ objectStore }) => objectStore.bucket)
    return all.find(one => 2 * all.filter(other => other === one).length > all.length) ?? all[0]
  }

  get anyOpen(): Node {
    const open = this.nodes.filter(({ isOpen }) => isOpen)
    return open.length > 0 ? this.#site.dice.pick(open) : assert.fail('no node is open')
  }

  /** Starts the nodes side by side. Each opens, or refuses to. */
  async start(nodes: readonly Node[] = this.nodes): Promise<void> {
    const site = this.#site
    for (const { machine } of nodes) {
      machine.isSupervised = true
      machine.start(site.dice.between(25, site.dice.pick([100, 1500])))
    }
    await site.until(() => (nodes.every(one => one.hasStarted) ? undefined : 'a start hangs'))
  }

  async stop(how: Stop, nodes: readonly Node[] = this.nodes): Promise<void> {
    this.#site.trace(() => `-- ${how} of the nodes ${nodes.map(({ id }) => id)}`)
    for (const { machine } of nodes) machine.stop(how)
    const isUp = ({ machine }: Node): boolean => machine.host.isUp
    await this.#site.until(() => (nodes.some(isUp) ? 'a node runs on' : undefined))
  }

  /** As `waymark status --wait`. */
  async awaitHealth(): Promise<void> {
    this.#file = await this.anyOpen.call('status --wait', async (_, engine) => {
      const { problems } = await engine.overview()
      if (problems.length > 0) throw new MetastoreError('UNAVAILABLE', problems.join(' '))
      return engine.cluster
    })
  }

  /**
   * Each shard takes a write.
   * @param awaitsTail the write is acknowledged only when it is in the bucket
   */
  write(node: Node = this.anyOpen, awaitsTail = true): Promise<void> {
    return node.call('a write to each shard', store => this.#writeAll(node, store, awaitsTail))
  }

  /** As write(), but the shards may reject theirs, and no node need be open. */
  async tryToWrite(node: Node = this.#site.dice.pick(this.nodes)): Promise<void> {
    await node.attempt('an attempt to write', store => this.#writeAll(node, store, true))
  }

  /** Clients' writes between flushes, compactions and garbage collections. */
  async work(): Promise<void> {
    if (this.#site.dice.chance(40)) await this.write()
    await this.maintain()
    await this.write()
    if (this.#site.dice.chance(30)) await this.maintain()
  }

  async maintain(): Promise<void> {
    for (const name of this.#site.dice.some(['flush', 'compact', 'collectGarbage'] as const)) {
      await this.anyOpen.call(name, async store => void (await store[name]()))
    }
  }

  /** @returns how many of the writes a consumer does not get at their offsets */
  async countLost(writes: readonly Write[] = this.writes): Promise<number> {
    const node = this.anyOpen
    const partitions = [...new Set(writes.map(({ partition }) => partition))]
    const logs = await node.call('a read of all logs', store =>
      Promise.all(partitions.map(partition => extentsOf(store, partition))),
    )
    let lost = 0
    for (const { partition, offset, objectId } of writes) {
      const extent = logs[partitions.indexOf(partition)].find(one => one.baseOffset === offset)
      const isStored = (await node.objectStore.head(objectKey(objectId))) !== null
      if (extent?.objectId !== objectId || !isStored) lost++
    }
    return lost
  }

  /** @param when ends the sentence "acknowledged writes are lost" */
  async expectAllWrites(when: string): Promise<void> {
    const lost = await this.countLost()
    assert.ok(lost === 0, `${lost} of ${this.writes.length} acknowledged writes are lost ${when}`)
  }

  async #writeAll(node: Node, store: Metastore, awaitsTail: boolean): Promise<void> {
    const ends = await Promise.allSettled(
      partitionsOf(store).map(async topicPartition => {
        const objectId = await (store.sharesObjects
          ? store.newSharedObjectId([topicPartition])
          : store.newObjectId(topicPartition))
        await node.machine.bucket.put(objectKey(objectId), new Uint8Array(10))
        const [{ baseOffset }] = await store.append(requestOf(objectId, [{ topicPartition }]))
        if (awaitsTail) await store.shipTail({ shard: store.shardOf(topicPartition) })
        // A dying process tells nobody anything.
        if (node.machine.host.isDying) return
        const write = { partition: topicPartition.partition, offset: Number(baseOffset), objectId }
        this.#site.trace(() => `-- acknowledged: ${JSON.stringify(write)}`)
        this.writes.push(write)
      }),
    )
    for (const end of ends) if (end.status === 'rejected') throw end.reason
  }
}

/** The first partition of each shard. */
function partitionsOf(store: Metastore): TopicPartition[] {
  const byShard = new Map<number, TopicPartition>()
  for (let partition = 0; byShard.size < store.shardCount; partition++) {
    const tp = partitionOf(partition)
    if (!byShard.has(store.shardOf(tp))) byShard.set(store.shardOf(tp), tp)
  }
  return [...byShard.values()]
}
