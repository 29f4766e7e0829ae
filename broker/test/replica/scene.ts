/** A source, its bucket, and replicas that look at it only when a test says so. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { MetastoreOptions, ObjectStore } from 'waymark'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { TestBucket } from '../../../test/support/test-bucket.ts'
import { Broker, type BrokerOptions, type SourceOptions } from '../../src/index.ts'
import { offsetsOf } from '../log/fetches.ts'
import { createTopic, fetch, type Topic } from '../model/calls.ts'
import { WireClient } from '../support/wire-client.ts'

/** Longer than any test. */
export const NEVER_MS = 3_600_000

export interface Connected {
  readonly broker: Broker
  readonly client: WireClient
}

export interface Replica extends Connected {
  refresh(): Promise<void>
}

export class Scene implements AsyncDisposable {
  readonly directory: string
  readonly bucket = new TestBucket()
  /** The source's bucket as replicas reach it. */
  readonly view = new TestBucket(this.bucket)
  source!: Connected
  readonly #brokers: Broker[] = []

  private constructor(directory: string) {
    this.directory = directory
  }

  /** @param more options of the source's metastore */
  static async start(more: Partial<MetastoreOptions> = {}): Promise<Scene> {
    const scene = new Scene(await temporaryDirectory())
    const metastore = { ...scene.metastore('source', scene.bucket), shards: 2, ...more }
    scene.source = await scene.connect(
      Broker.start({ metastore, groupInitialDelayMs: 0, uploadIntervalMs: 5 }),
    )
    return scene
  }

  /** Options of a metastore that ships and collects only when it is asked to. */
  metastore(name: string, bucket?: ObjectStore): MetastoreOptions {
    return {
      dataDir: join(this.directory, name),
      objectStore: bucket ?? `file:${join(this.directory, `${name}-bucket`)}`,
      ...{ workers: 1, durability: 'os', tailIntervalMs: NEVER_MS, garbageIntervalMs: null },
    }
  }

  /** The keys that replicas have put or deleted. */
  get written(): string[] {
    return [...this.view.keysOf({ method: 'put' }), ...this.view.keysOf({ method: 'delete' })]
  }

  /** The broker ends with the scene. */
  async connect(starting: Promise<Broker>): Promise<Connected> {
    const broker = await starting
    this.#brokers.push(broker)
    return { broker, client: await WireClient.connect(broker.address) }
  }

  sourceOptions(more: Partial<SourceOptions> = {}): SourceOptions {
    const { clusterId } = this.source.broker.store
    return { objectStore: this.view, clusterId, workers: 1, refreshIntervalMs: NEVER_MS, ...more }
  }

  async startReplica(more: Partial<SourceOptions> = {}, own: BrokerOptions = {}): Promise<Replica> {
    const options = { source: this.sourceOptions(more), groupInitialDelayMs: 0, ...own }
    const { broker, client } = await this.connect(Broker.start(options))
    const { source } = broker
    assert.ok(source !== undefined)
    return { broker, client, refresh: () => source.refresh() }
  }

  /** Creates a topic of one partition in the source, and ships it with these values. */
  async topic(name: string, ...values: string[]): Promise<Topic> {
    const topic = await createTopic(this.source.client, name, 1)
    await this.write(topic, ...values)
    await this.ship()
    return topic
  }

  /** Appends each value in an extent of its own. */
  async write({ name }: Topic, ...values: string[]): Promise<void> {
    for (const value of values) await this.source.broker.produce(name, [{ value, partition: 0 }])
  }

  async ship(): Promise<void> {
    const { store } = this.source.broker
    for (let shard = 0; shard < store.shardCount; shard++) await store.shipTail({ shard })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.view.heal()
    for (const broker of this.#brokers.reverse()) await broker.close()
    await rm(this.directory, { recursive: true })
  }
}

/** The base offsets of the batches that a fetch of partition 0 gets, or its error code. */
export async function read(
  { client }: Pick<Connected, 'client'>,
  topic: Topic,
  offset: number,
  maxWaitMs = 0,
): Promise<number[] | number> {
  const [answer] = await fetch(client, 12, [{ topic, partition: 0, offset }], { maxWaitMs })
  return answer.errorCode === 0 ? offsetsOf(answer) : answer.errorCode
}

/** Commits an offset of partition 0, without being a member. */
export async function commit(
  { client }: Pick<Connected, 'client'>,
  groupId: string,
  { name }: Topic,
  committedOffset: number,
): Promise<void> {
  const partition = { partitionIndex: 0, committedOffset, committedLeaderEpoch: -1 }
  const partitions = [{ ...partition, commitTimestamp: -1, committedMetadata: '' }]
  const { topics } = await client.call('OffsetCommit', 8, {
    ...{ groupId, generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null },
    ...{ retentionTimeMs: -1, topics: [{ name, partitions }] },
  })
  assert.equal(topics[0].partitions[0].errorCode, 0)
}

/** The error code, and the offset that a group has committed in partition 0. */
export async function committed(
  { client }: Pick<Connected, 'client'>,
  groupId: string,
  { name }: Topic,
): Promise<[number, number | undefined]> {
  const request = { groupId, topics: [{ name, partitionIndexes: [0] }], groups: [] }
  const answer = await client.call('OffsetFetch', 7, { ...request, requireStable: false })
  return [answer.errorCode, answer.topics[0]?.partitions[0].committedOffset]
}
