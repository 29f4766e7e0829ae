/**
 * Goal: writes take effect in the order in which they were called on a node, and reads see the
 * writes that were called before them, even while leadership moves.
 * Method: at every node of a cluster, many appends at once, each to the offset after the one
 * before. An append that overtakes another gets correctedNextOffsets. Some are followed by a read
 * of the partition's next offset. Then more puts at once than a leader takes, which wait.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import type { Metastore, MetastoreError, TopicPartition } from '../../../src/index.ts'
import { leadBy, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const [PLACE] = PLACES
const IN_FLIGHT = 32
const MOVES = 20
/** One read for so many appends. */
const READ_EVERY = 8
/** Of one node at once; together they have more bytes than may be under way. */
const PUTS = 12_000
const PUT_BYTES = 2000
/** Only the test moves leaders: a node that a busy machine holds up keeps its shard. */
const PATIENT = { cluster: { electionTimeoutMs: 2000, heartbeatIntervalMs: 100 } }

/** Appends to one topic partition, many at a time, until stop(). */
class Appends {
  readonly #node: Metastore
  readonly #tp: TopicPartition = { topicId: randomUUID(), partition: 0 }
  #ids: string[] = []
  #next = 0
  #isStopping = false

  constructor(node: Metastore) {
    this.#node = node
  }

  /** Call it before leaders move: a registration has no request id, so it is not sent again. */
  async registerObjects(): Promise<void> {
    this.#ids = await this.#node.preregisterObjects(this.#tp, 10_000)
  }

  async run(): Promise<number> {
    await Promise.all(Array.from({ length: IN_FLIGHT }, () => this.#appendOn()))
    assert.equal((await this.#node.getOffsets(this.#tp)).nextOffset, this.#next)
    return this.#next
  }

  async #appendOn(): Promise<void> {
    while (!this.#isStopping) await this.#append()
  }

  async #append(): Promise<void> {
    const objectId = this.#ids.pop() ?? assert.fail('there are no more objects')
    const offset = this.#next++
    const extent = { topicPartition: this.#tp, baseOffset: offset, lastOffset: offset }
    const extents = [{ ...extent, maxTimestamp: 1, position: 0, sizeBytes: 1 }]
    const objects = [{ objectId, footerPosition: 1, sizeBytes: 2, extents }]
    const terms = [{ topicPartition: this.#tp, terms: [{ term: 1, startOffset: offset }] }]
    // On a busy machine a leader may lose its shard with appends under way. They are sent again.
    const options = { requestId: randomUUID() }
    const appended = this.#node.addObjects({ objects, terms }, options)
    if (offset % READ_EVERY === 0) {
      const { nextOffset } = await this.#node.getOffsets(this.#tp)
      assert.ok(nextOffset > offset, `${nextOffset} was read behind the append of ${offset}`)
    }
    const { correctedNextOffsets } = await appended
    assert.deepEqual(correctedNextOffsets, [], `offset ${offset}`)
  }

  stop(): void {
    this.#isStopping = true
  }
}

test('appends keep their order while leadership goes round', { timeout: 120_000 }, async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 }, PATIENT)
  await leadBy(cluster.node(1), 1)
  const appends = [1, 2, 3].map(nodeId => new Appends(cluster.node(nodeId)))
  await Promise.all(appends.map(appends => appends.registerObjects()))
  const counts = Promise.all(appends.map(appends => appends.run()))
  for (let move = 1; move <= MOVES; move++) await leadBy(cluster.node(1), 1 + (move % 3))
  for (const append of appends) append.stop()
  for (const count of await counts) assert.ok(count > IN_FLIGHT)
})

/** Puts 1, 2, 3, ... to one key at once, and reads it. */
async function putAll(node: Metastore, key: string): Promise<void> {
  const records = node.records('k')
  const options = { overload: 'wait', timeoutMs: 60_000 } as const
  let last = 0
  const puts = Array.from({ length: PUTS }, async (_, i) => {
    const value = Buffer.alloc(PUT_BYTES)
    value.writeUInt32LE(i + 1)
    try {
      await records.put(PLACE, key, value, options)
      last = Math.max(last, i + 1)
    } catch (error) {
      // On a busy machine a leader may lose its shard with puts under way.
      assert.equal((error as MetastoreError).code, 'INDETERMINATE')
    }
  })
  const read = records.get(PLACE, key, { timeoutMs: 60_000 })
  await Promise.all(puts)
  assert.ok(last > 0)
  for (const value of [await read, await records.get(PLACE, key)]) {
    const found = Buffer.from(value ?? assert.fail('it is missing')).readUInt32LE()
    assert.ok(found >= last, `${found} is older than ${last}, which was acknowledged`)
  }
}

test('puts that wait for room keep their order while leadership moves', {
  timeout: 120_000,
}, async () => {
  const options = { shards: 1, durability: 'os' } as const
  await using cluster = await TestCluster.start(3, options, PATIENT)
  await leadBy(cluster.node(1), 1)
  const puts = [1, 3].map(nodeId => putAll(cluster.node(nodeId), `node ${nodeId}`))
  await leadBy(cluster.node(1), 2)
  await Promise.all(puts)
})
