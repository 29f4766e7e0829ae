/** The rules of upkeep over logs without a network, with a metastore whose calls a test can meet. */
import assert from 'node:assert/strict'
import type { Extent, Metastore } from 'waymark'
import type { PartitionLog } from '../../src/log/partition-log.ts'
import type { RecordBatch } from '../../src/protocol/record-batch.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { fetch } from '../../src/requests/fetch.ts'
import type { Topic } from '../../src/topics/registry.ts'
import { Gather } from '../../src/upkeep/gather.ts'
import { Merge } from '../../src/upkeep/merge.ts'
import type { UpkeepParts } from '../../src/upkeep/parts.ts'
import { Repack } from '../../src/upkeep/repack.ts'
import { Retention } from '../../src/upkeep/retention.ts'
import { Upkeep } from '../../src/upkeep/upkeep.ts'
import { type Answer, requestOf } from '../log/fetches.ts'
import { newClient, openStorage, type Storage } from '../log/storage.ts'
import { newContext } from '../topics/context.ts'

export const HOUR_MS = 3_600_000
export const TIMEOUT = { timeout: 120_000 }

const RULES = {
  retention: (broker: UpkeepParts) => new Retention(broker),
  gather: (broker: UpkeepParts) => new Gather(broker),
  merge: (broker: UpkeepParts) => new Merge(broker),
  repack: (broker: UpkeepParts) => new Repack(broker, false),
}
export type RuleName = keyof typeof RULES

export class Scene implements AsyncDisposable {
  readonly storage: Storage
  readonly store: Metastore
  readonly broker: BrokerContext
  /** The bytes of all batches that were appended, by topic and partition. */
  readonly #appended = new Map<string, Buffer[]>()

  private constructor(storage: Storage, broker: BrokerContext) {
    this.storage = storage
    this.store = storage.store
    this.broker = broker
  }

  static async open(): Promise<Scene> {
    const storage = await openStorage()
    return new Scene(storage, await newContext(storage))
  }

  /** Its records stay for ever, unless the configs say otherwise. */
  topic(partitions = 1, configs: Record<string, string> = {}): Promise<Topic> {
    const { topics } = this.broker
    const texts = new Map(Object.entries({ 'retention.ms': '-1', ...configs }))
    const name = `topic-${this.#appended.size}`
    this.#appended.set(name, [])
    return topics.create(name, { partitions, replicationFactor: 1, configs: texts })
  }

  log({ topicId }: Topic, partition = 0): Promise<PartitionLog> {
    return this.broker.logs.open(topicId, partition)
  }

  /** Puts the batches into one object. */
  async upload(...batches: [topic: Topic, partition: number, batch: RecordBatch][]): Promise<void> {
    const logs = await Promise.all(batches.map(([topic, partition]) => this.log(topic, partition)))
    await Promise.all(batches.map(([, , batch], i) => logs[i].append(batch)))
    for (const [{ name }, partition, { bytes }] of batches) {
      const key = `${name}/${partition}`
      this.#appended.set(key, [...(this.#appended.get(key) ?? []), Buffer.from(bytes)])
    }
  }

  /** A broker that has just started, and so has nothing in its caches. */
  restarted(calls: Partial<Metastore> = {}): BrokerContext {
    return { ...this.broker, logs: this.storage.newLogs({}, calls) }
  }

  /** One pass of a rule that knows nothing of earlier ones. @throws its first failure */
  async apply(rule: RuleName, broker = this.broker, aheadMs = HOUR_MS): Promise<void> {
    const now = (): number => Date.now() + aheadMs
    const upkeep = new Upkeep(broker, now, now, [RULES[rule](broker)])
    await upkeep.catchUp().finally(() => upkeep.close())
  }

  async extents({ topicId }: Topic, partition = 0): Promise<Extent[]> {
    return (await this.store.listExtents({ topicId, partition })).extents
  }

  async objectIds(): Promise<string[]> {
    return (await this.store.listObjects(0)).objects.map(({ objectId }) => objectId)
  }

  /** Asserts that the bucket gives the very bytes that were appended, from each log's start on. */
  async expectWhole(topic: Topic): Promise<void> {
    const broker = this.restarted()
    for (let partition = 0; partition < topic.partitions; partition++) {
      const appended = this.#appended.get(`${topic.name}/${partition}`)
      if (appended === undefined) continue
      const { start, handle } = await broker.logs.open(topic.topicId, partition)
      const lastOffsetOf = (bytes: Buffer): number =>
        Number(bytes.readBigInt64BE(0)) + bytes.readInt32BE(23)
      const expected = Buffer.concat(appended.filter(bytes => lastOffsetOf(bytes) >= start))
      const { errorCode, records } = await fetchFrom(broker, topic, start, partition)
      assert.equal(errorCode, 0)
      assert.ok(Buffer.concat(records).equals(expected), `the bytes of partition ${partition}`)
      assert.deepEqual((await handle.validate()).anomalies, [])
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.storage[Symbol.asyncDispose]()
  }
}

/** A fetch that waits for the bucket however long that takes, and for no new record. */
export async function fetchFrom(
  broker: BrokerContext,
  { name }: Topic,
  offset: number,
  partition = 0,
  bytes = 2 ** 24,
): Promise<Answer> {
  const request = requestOf([{ partition, offset, bytes }], { maxWaitMs: 1_000_000, minBytes: 0 })
  const topics = request.topics.map(wanted => ({ ...wanted, topic: name }))
  const answer = await fetch.handle(broker, { ...request, topics }, newClient(11))
  return answer?.responses[0].partitions[0] as Answer
}
