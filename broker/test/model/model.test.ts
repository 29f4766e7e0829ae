/**
 * Goal: every answer about a partition is right: no acknowledged batch is missing, twice there or
 * in another place, and the high watermark never goes back.
 * Method: random requests, many at a time on several connections, to a broker and to a model. What
 * depends on the order in which the broker has taken them is compared when all are answered.
 * WAYMARK_BROKER_RUNS sets the number of runs.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { Random } from '../../../test/support/random.ts'
import { seedCount, seeds } from '../../../test/support/seeds.ts'
import { Broker } from '../../src/node/broker.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes, type NewBatch } from '../batches.ts'
import { pauseAtRandom } from '../support/random-pauses.ts'
import { WireClient } from '../support/wire-client.ts'
import {
  createTopic,
  deleteRecords,
  deleteTopic,
  fetch,
  listOffset,
  newProducerId,
  type ProducedBatch,
  produce,
  TIME,
  type Topic,
} from './calls.ts'
import { PartitionModel, type SentBatch } from './partition-model.ts'

pauseAtRandom()

const RUNS = seedCount('WAYMARK_BROKER_RUNS', 5)
const ROUNDS = 12
const STEPS_MAX = 40
const CONNECTIONS = 3
const TOPICS = 2
const PARTITIONS_MAX = 6
/** Sequences after which a producer begins again at 0. */
const SEQUENCES = 2 ** 31
/** So many batches of a producer are recognised when they are sent again. */
const BATCHES_KNOWN = 5

/** The idempotent producer of a connection, in one partition. */
interface Producer {
  next: number
  /** The last batches that it has sent. */
  readonly recent: SentBatch[]
}

interface Partition {
  readonly topic: Topic
  readonly partition: number
  readonly model: PartitionModel
  /** By connection. */
  readonly producers: readonly Producer[]
}

class Player {
  readonly #random: Random
  readonly #connections: readonly WireClient[]
  /** By connection. */
  readonly #producerIds: readonly number[]
  readonly #partitions: Partition[] = []
  #batches = 0
  /** What can be compared when everything is answered. */
  #checks: (() => void)[] = []

  constructor(random: Random, connections: readonly WireClient[], producerIds: readonly number[]) {
    this.#random = random
    this.#connections = connections
    this.#producerIds = producerIds
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]
  }

  #isLucky(percent: number): boolean {
    return this.#random.below(100) < percent
  }

  /** One to four different ones. */
  #somePartitions(): Partition[] {
    const count = 1 + this.#random.below(4)
    return [...new Set(Array.from({ length: count }, () => this.#pick(this.#partitions)))]
  }

  async addTopic(name: string): Promise<void> {
    const count = 1 + this.#random.below(PARTITIONS_MAX)
    const topic = await createTopic(this.#connections[0], name, count)
    for (let partition = 0; partition < count; partition++) {
      // A producer of which the broker knows nothing may begin with any sequence.
      const producers = this.#connections.map(() => ({
        next: this.#pick([0, 1000, SEQUENCES - 3]),
        recent: [],
      }))
      this.#partitions.push({ topic, partition, model: new PartitionModel(), producers })
    }
  }

  async playRound(): Promise<void> {
    const steps = Array.from({ length: 1 + this.#random.below(STEPS_MAX) }, () => {
      const connection = this.#random.below(CONNECTIONS)
      return this.#isLucky(70) ? this.#produce(connection) : this.#fetch(connection)
    })
    if (this.#isLucky(50)) steps.push(this.#deleteRecords())
    await Promise.all(steps)
    this.#settle()
    await Promise.all(this.#somePartitions().map(partition => this.#listOffsets(partition)))
    await this.#skipSequences(this.#pick(this.#partitions))
    if (this.#isLucky(25)) await this.#renewTopic(this.#pick(this.#partitions).topic)
  }

  #settle(): void {
    for (const { model } of this.#partitions) model.settle()
    for (const check of this.#checks.splice(0)) check()
  }

  // ---------------------------------------------------------------- producers

  async #produce(connection: number): Promise<void> {
    const sent = this.#somePartitions().map(partition => ({
      partition,
      batch: this.#nextBatch(connection, partition),
    }))
    const answers = await this.#send(connection, sent)
    for (const [i, { errorCode, baseOffset }] of answers.entries()) {
      const { batch, partition } = sent[i]
      assert.equal(errorCode, ERROR.NONE)
      if (batch.offset === -1) partition.model.acknowledge(batch, baseOffset)
      else assert.equal(baseOffset, batch.offset, 'the offset of the batch that was sent again')
    }
  }

  #send(connection: number, sent: readonly { partition: Partition; batch: SentBatch }[]) {
    const batches = sent.map(
      ({ partition, batch: { bytes } }): ProducedBatch => ({ ...partition, bytes }),
    )
    return produce(this.#connections[connection], 3 + this.#random.below(9), batches)
  }

  /** A new one, or one that was sent before. */
  #nextBatch(connection: number, { producers }: Partition): SentBatch {
    if (this.#isLucky(40)) return this.#newBatch(connection, {})
    const producer = producers[connection]
    const { recent } = producer
    if (recent.length > 0 && this.#isLucky(20)) return this.#pick(recent)
    const producerId = this.#producerIds[connection]
    const ids = { producerId, producerEpoch: 0, baseSequence: producer.next }
    const batch = this.#newBatch(connection, ids)
    producer.next = (producer.next + batch.timestamps.length) % SEQUENCES
    recent.push(batch)
    if (recent.length > BATCHES_KNOWN) recent.shift()
    return batch
  }

  #newBatch(connection: number, ids: NewBatch): SentBatch {
    const timestamps = Array.from({ length: 1 + this.#random.below(4) }, () => this.#newTime())
    const size = this.#random.below(this.#isLucky(10) ? 5000 : 100)
    const value = Buffer.from(String(this.#batches).padEnd(size, '.'))
    const codec = this.#isLucky(10) ? ([1, gzipSync] as const) : undefined
    const bytes = batchBytes({ timestamps, value, ...ids, ...(codec && { codec }) })
    return { bytes, timestamps, connection, number: this.#batches++, offset: -1 }
  }

  #newTime(): number {
    return 1_000_000 + this.#random.below(1000)
  }

  /** A batch that does not follow the last one of its producer is refused. */
  async #skipSequences(partition: Partition): Promise<void> {
    const connection = this.#random.below(CONNECTIONS)
    const { next, recent } = partition.producers[connection]
    if (recent.length === 0) return
    const producerId = this.#producerIds[connection]
    const baseSequence = (next + 1) % SEQUENCES
    const batch = this.#newBatch(connection, { producerId, producerEpoch: 0, baseSequence })
    const [{ errorCode }] = await this.#send(connection, [{ partition, batch }])
    assert.equal(errorCode, ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER)
  }

  // ---------------------------------------------------------------- consumers

  async #fetch(connection: number): Promise<void> {
    const wanted = this.#somePartitions().map(partition => {
      const { start, committed } = partition.model
      const offset = this.#isLucky(5) ? 1_000_000 : this.#random.below(committed + 2)
      const sizeBytesMax = this.#random.below(this.#isLucky(50) ? 500 : 50_000)
      return { ...partition, start, committed, offset, sizeBytesMax }
    })
    const maxBytes = 1 + this.#random.below(this.#isLucky(50) ? 1000 : 100_000)
    const limits = { maxWaitMs: this.#random.below(20), maxBytes }
    const version = 4 + this.#random.below(13)
    const answers = await fetch(this.#connections[connection], version, wanted, limits)
    for (const [i, { highWatermark }] of answers.entries()) {
      const { model } = wanted[i]
      model.committed = Math.max(model.committed, highWatermark)
    }
    this.#checks.push(() => {
      let batches = 0
      let sizeBytes = 0
      let isEnd = true
      // An error is told at once, also when nothing was read yet.
      const isRefused = answers.some(({ errorCode }) => errorCode !== ERROR.NONE)
      for (const [i, { errorCode, highWatermark, records }] of answers.entries()) {
        const { model, start, committed, offset, sizeBytesMax } = wanted[i]
        if (errorCode === ERROR.OFFSET_OUT_OF_RANGE) {
          assert.ok(offset < model.start || offset > committed, `there is an offset ${offset}`)
          continue
        }
        assert.equal(errorCode, ERROR.NONE)
        assert.ok(offset >= start && offset <= model.end, `there is no offset ${offset}`)
        assert.ok(highWatermark >= committed, 'the high watermark has gone back')
        const bytes = Buffer.concat(records)
        const { count, next } = model.check(bytes, offset)
        assert.ok(next <= Math.max(highWatermark, offset), 'records that are not committed')
        const isAlone = batches === 0 && count <= 1
        assert.ok(isAlone || bytes.length <= sizeBytesMax, 'the limit of a partition')
        batches += count
        sizeBytes += bytes.length
        if (offset < committed) isEnd = false
      }
      assert.ok(batches > 0 || isEnd || isRefused, 'at least one batch comes')
      assert.ok(batches <= 1 || sizeBytes <= maxBytes, 'the limit of an answer')
    })
  }

  async #listOffsets({ topic, partition, model }: Partition): Promise<void> {
    const client = this.#pick(this.#connections)
    const list = (time: number) => listOffset(client, topic, partition, time)
    const time = this.#newTime()
    const [found, newest, earliest, latest] = await Promise.all(
      [time, TIME.GREATEST, TIME.EARLIEST, TIME.LATEST].map(list),
    )
    assert.deepEqual(found, model.find(time))
    assert.deepEqual(newest, model.newest())
    assert.deepEqual([earliest.offset, latest.offset], [model.start, model.end])
  }

  /** Reads each partition from its start to its end. */
  async readAll(): Promise<void> {
    for (const { topic, partition, model } of this.#partitions) {
      let offset = model.start
      while (offset < model.end) {
        const sizeBytesMax = this.#random.below(20_000)
        const wanted = { topic, partition, offset, sizeBytesMax }
        const [{ records }] = await fetch(this.#pick(this.#connections), 16, [wanted])
        const { count, next } = model.check(Buffer.concat(records), offset)
        assert.ok(count > 0, `there is nothing at ${offset}`)
        offset = next
      }
    }
  }

  // ---------------------------------------------------------------- deletions

  async #deleteRecords(): Promise<void> {
    const { topic, partition, model } = this.#pick(this.#partitions)
    const { start, committed } = model
    const isAll = this.#isLucky(10)
    const offset = isAll ? -1 : this.#random.below(committed + 1)
    const client = this.#pick(this.#connections)
    const newStart = await deleteRecords(client, topic, partition, offset)
    if (isAll) assert.ok(newStart >= committed)
    else assert.equal(newStart, Math.max(start, offset))
    model.start = newStart
  }

  /** Deletes a topic while a producer writes to it, and makes it again. */
  async #renewTopic(topic: Topic): Promise<void> {
    const gone = this.#partitions.filter(partition => partition.topic === topic)
    const writing = gone.map(partition =>
      this.#send(0, [{ partition, batch: this.#newBatch(0, {}) }]),
    )
    const deleting = deleteTopic(this.#connections[0], topic)
    const outcomes: readonly number[] = [
      ...[ERROR.NONE, ERROR.UNKNOWN_TOPIC_OR_PARTITION, ERROR.NOT_LEADER_OR_FOLLOWER],
      // For a batch that was in a sealed object.
      ERROR.REQUEST_TIMED_OUT,
    ]
    const [answers] = await Promise.all([Promise.all(writing), deleting])
    for (const [{ errorCode }] of answers) {
      assert.ok(outcomes.includes(errorCode), `error ${errorCode} while the topic was deleted`)
    }
    const left = this.#partitions.filter(partition => partition.topic !== topic)
    this.#partitions.splice(0, this.#partitions.length, ...left)
    await this.addTopic(topic.name)
  }
}

async function play(address: string, seed: number): Promise<void> {
  const connections = await Promise.all(
    Array.from({ length: CONNECTIONS }, () => WireClient.connect(address)),
  )
  try {
    const producerIds = await Promise.all(connections.map(newProducerId))
    const player = new Player(new Random(seed), connections, producerIds)
    for (let i = 0; i < TOPICS; i++) await player.addTopic(`run-${seed}-${i}`)
    for (let round = 0; round < ROUNDS; round++) await player.playRound()
    await player.readAll()
  } catch (error) {
    throw new Error(`seed ${seed} has failed`, { cause: error })
  } finally {
    for (const connection of connections) connection.close()
  }
}

const LIMITS = { timeout: 60_000 + 5_000 * RUNS }

test('a broker with everything in memory', LIMITS, async () => {
  await using broker = await Broker.start()
  for (const seed of seeds(RUNS)) await play(broker.address, seed)
})

test('a broker with small objects and nearly no cache', LIMITS, async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'waymark-broker-test-'))
  const objectStore = `memory:${randomUUID()}`
  const broker = await Broker.start({
    metastore: { dataDir, objectStore, shards: 3, workers: 1, durability: 'os' },
    ...{ cacheBytesMax: 20_000, objectBytesMax: 5_000, uploadIntervalMs: 2 },
  })
  try {
    for (const seed of seeds(RUNS)) await play(broker.address, seed)
  } finally {
    await broker.close()
    await rm(dataDir, { recursive: true })
  }
})
