/** Helpers for tests of clusters: they count writes and compare the states of nodes. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Metastore, MetastoreError, type TopicPartition } from '../../../src/index.ts'
import { until } from '../../support/until.ts'

const topicId = '22222222-2222-2222-2222-222222222222'
/** Partitions in both shards of a cluster with two, and in most shards of a cluster with five. */
export const PLACES: readonly TopicPartition[] = Array.from({ length: 8 }, (_, partition) => ({
  topicId,
  partition,
}))

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

/** The leader of each shard, as soon as the node knows all of them. */
export async function leadersOf(node: Metastore): Promise<number[]> {
  let leaders: (number | null)[] = []
  await until('all shards have a leader', async () => {
    leaders = (await node.status()).shards.map(({ leader }) => leader)
    return !leaders.includes(null)
  })
  return leaders as number[]
}

/** As leadersOf(), for a cluster of three, once each shard is led by its preferred leader. */
export async function settledLeadersOf(node: Metastore): Promise<number[]> {
  let leaders: number[] = []
  await until('every shard is led by its preferred leader', async () => {
    leaders = await leadersOf(node)
    return leaders.every((leader, shard) => leader === 1 + (shard % 3))
  })
  return leaders
}

/**
 * Makes `leader` lead the only shard. Use the preferred leader, node 1: else leadership soon moves
 * there by itself.
 */
export async function leadBy(node: Metastore, leader: number): Promise<void> {
  await until(`node ${leader} leads`, async () => {
    await node.transferLeadership(0, leader).catch(() => {})
    return (await leadersOf(node))[0] === leader
  })
}

/** Writers that put one key after the other and note the outcome of each put. */
export class Writers {
  readonly acknowledged: Map<string, TopicPartition> = new Map()
  readonly unknown: Map<string, TopicPartition> = new Map()
  readonly refused: Map<string, TopicPartition> = new Map()
  readonly #valueBytes: number
  #running: Promise<void>[] = []
  #isStopping = false
  #count = 0

  constructor(valueBytes = 10) {
    this.#valueBytes = valueBytes
  }

  /** @param nodeOf the node that a writer calls; undefined while it is closed */
  start(count: number, nodeOf: (writer: number) => Metastore | undefined): void {
    for (let writer = 0; writer < count; writer++) this.#running.push(this.#write(writer, nodeOf))
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    await Promise.all(this.#running)
    this.#running = []
    this.#isStopping = false
  }

  /** Resolves when `count` more writes are acknowledged. */
  async more(count: number): Promise<void> {
    const target = this.acknowledged.size + count
    await until(`${count} more writes`, async () => this.acknowledged.size >= target)
  }

  async #write(writer: number, nodeOf: (writer: number) => Metastore | undefined): Promise<void> {
    while (!this.#isStopping) {
      const tp = PLACES[this.#count % PLACES.length]
      const key = `key ${this.#count++} of ${writer}`
      const node = nodeOf(writer)
      try {
        await node?.records('k').put(tp, key, new Uint8Array(this.#valueBytes).fill(7))
        if (node !== undefined) this.acknowledged.set(key, tp)
      } catch (error) {
        assert.ok(error instanceof MetastoreError, String(error))
        if (error.code === 'INDETERMINATE') this.unknown.set(key, tp)
        else this.refused.set(key, tp)
      }
      await sleep(1)
    }
  }

  /** Checks that the node has all acknowledged rows and no refused one. */
  async expectAll(node: Metastore): Promise<void> {
    const records = node.records('k')
    for (const tp of PLACES) {
      const found = new Set<string>()
      for await (const { key } of records.scan(tp)) found.add(new TextDecoder().decode(key))
      const missing = [...this.acknowledged].filter(([key, at]) => at === tp && !found.has(key))
      assert.deepEqual(missing, [], 'acknowledged and lost')
      const revived = [...this.refused].filter(([key, at]) => at === tp && found.has(key))
      assert.deepEqual(revived, [], 'refused and there')
    }
  }
}

/** All records in the node's own replicas. */
async function stateOf(node: Metastore): Promise<string[]> {
  const rows: string[] = []
  for (const tp of PLACES) {
    const scan = node.records('k').scan(tp, {}, { consistency: 'stale' })
    for await (const { key, value } of scan) {
      rows.push(`${tp.partition} ${Buffer.from(key)} ${Buffer.from(value).toString('base64')}`)
    }
  }
  return rows
}

/** Without writes, all replicas must reach the same sequence and have equal rows. */
export async function expectEqualReplicas(nodes: Iterable<Metastore>): Promise<void> {
  const all = [...nodes]
  await until('all replicas have the same sequence', async () => {
    const statuses = await Promise.all(all.map(node => node.status()))
    const sequences = statuses.map(({ shards }) => shards.map(of => of.committedSequence))
    return sequences.every(of => of.join() === sequences[0].join())
  })
  const [first, ...others] = await Promise.all(all.map(stateOf))
  for (const other of others) assert.deepEqual(other, first)
}
