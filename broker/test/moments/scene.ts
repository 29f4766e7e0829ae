/**
 * A broker with two shards, whose bucket gets nothing but what the broker's barriers bring there.
 * A scenario plays on it, and marks the moments at which the disk is lost.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore, MetastoreError } from 'waymark'
import { objectIdOf, tailOfKey } from '../../../src/codec/bucket/bucket-layout.ts'
import type { Broker, BrokerOptions } from '../../src/index.ts'
import { REGISTRY_PARTITION } from '../../src/topics/rows.ts'
import { now } from '../history/events.ts'
import { eventually } from '../history/topic-client.ts'
import type { TransactionHistory } from '../history/transaction-topics.ts'
import { WireClient } from '../support/wire-client.ts'
import { describeTopics } from '../topic-calls.ts'
import { NotedBucket } from './noted-bucket.ts'
import { checkRestore, type Inspection, type Past, quietNode } from './restore-check.ts'
import { FIRST_PARTITIONS, TopicLife } from './topic-life.ts'

/** The real broker gets so long to do what it must not. A mutant is waited for. */
const TEMPTATION_MS = 200

export class Scene implements AsyncDisposable {
  readonly bucket = new NotedBucket()
  readonly Broker: typeof Broker
  /** Is also applied to each restored broker. */
  inspect: Inspection | undefined
  transactions: TransactionHistory | undefined
  readonly #isMutant: boolean
  readonly #lives: TopicLife[] = []
  readonly #moments: { clusterId: string; time: number }[] = []
  /** The last one is called first. */
  readonly #ends: (() => unknown)[] = []
  #store: Metastore | undefined
  #broker: Broker | undefined

  constructor(kind: typeof Broker, isMutant: boolean) {
    this.Broker = kind
    this.#isMutant = isMutant
  }

  get broker(): Broker {
    assert.ok(this.#broker, 'a broker was started')
    return this.#broker
  }

  /** Replaces the broker. The metastore stays open, so that it ships nothing. */
  async start(options: BrokerOptions = {}, kind = this.Broker): Promise<void> {
    await this.#broker?.close()
    const metastore = this.#store ?? (await this.#open(Metastore.open))
    const own = { metastore, partitions: FIRST_PARTITIONS, uploadIntervalMs: 0 }
    const broker = await kind.start({ ...own, ...options })
    this.#broker = broker
    this.#ends.push(() => broker.close())
  }

  /** Goes on with a cluster that is restored from the present one, and finished by its start. */
  async restore(): Promise<void> {
    const from = { clusterId: this.broker.store.clusterId }
    // Its end would flush.
    this.#broker = undefined
    await this.#open(options => Metastore.restore({ ...options, from }))
    await this.start()
  }

  async #open(open: typeof Metastore.open): Promise<Metastore> {
    const node = await quietNode(this.bucket)
    this.#ends.push(() => node[Symbol.asyncDispose]())
    const store = await open({ ...node.metastore, shards: 2 })
    this.#ends.push(() => store.close())
    this.#store = store
    return store
  }

  /** A topic that does not exist yet. */
  topic(name = 'topic'): TopicLife {
    const life = new TopicLife([this.broker.address], name)
    this.#lives.push(life)
    return this.own(life)
  }

  /** Disposes of a client when the scene ends. */
  own<T extends Disposable>(client: T): T {
    this.#ends.push(() => client[Symbol.dispose]())
    return client
  }

  /** The partition of a new topic that is not in the registry's shard. */
  async apartFromRegistry({ name }: TopicLife): Promise<{ topicId: string; partition: number }> {
    const { store, address } = this.broker
    const topics = await describeTopics(await WireClient.connect(address))
    const { topicId = '' } = topics.find(topic => topic.name === name) ?? {}
    const place = [0, 1]
      .map(partition => ({ topicId, partition }))
      .find(one => store.shardOf(one) !== store.shardOf(REGISTRY_PARTITION))
    assert.ok(place, 'each shard has a partition')
    return place
  }

  /** The disk is lost now. */
  mark(): void {
    const { clusterId } = this.broker.store
    this.#moments.push({ clusterId, time: now() })
  }

  /**
   * Holds back the shipments of the shard that ships next.
   * @returns `reached`, which resolves when one is held, and the end of the holding
   */
  holdShipments(): { reached: Promise<unknown>; release: () => void } {
    let shard: string | undefined
    const release = this.#holdPuts(key => {
      const own = tailOfKey(key)?.shard
      shard ??= own
      return own !== undefined && own === shard
    })
    return { reached: eventually('a shipment', () => shard), release }
  }

  /**
   * Lets so many objects of records pass, and holds back the further ones.
   * @returns `reached`, which waits until those have arrived and one is held, and the end of the holding
   */
  holdUploads(passing: number): { reached: () => Promise<unknown>; release: () => void } {
    const arrived = (): number => this.bucket.changes.filter(({ key }) => objectIdOf(key)).length
    const end = arrived() + passing
    let begun = 0
    const release = this.#holdPuts(key => objectIdOf(key) !== undefined && ++begun > passing)
    const reached = () => eventually('an upload', () => begun > passing && arrived() >= end)
    return { reached, release }
  }

  /** @returns the end of the holding */
  #holdPuts(isHeld: (key: string) => boolean): () => void {
    let release = (): void => {}
    const released = new Promise<void>(resolve => {
      release = resolve
    })
    this.#ends.push(release)
    this.bucket.beforePut = key => (isHeld(key) ? released : undefined)
    return release
  }

  /** Waits for something that only a mutant does. */
  async tempt(done: () => boolean): Promise<void> {
    await (this.#isMutant ? eventually('the mutant', done) : sleep(TEMPTATION_MS))
  }

  /** The next object of records arrives in the bucket, but its broker is told of a failure. */
  loseAnswerToUpload(): void {
    let [spoiled, isOwnPut]: [string | undefined, boolean] = [undefined, false]
    const { bucket } = this
    bucket.beforePut = async (key, body) => {
      if (objectIdOf(key) === undefined || isOwnPut) return
      spoiled ??= key
      if (key !== spoiled) return
      isOwnPut = true
      const putting = bucket.put(key, body)
      isOwnPut = false
      await putting
      throw new MetastoreError('UNAVAILABLE', 'no access', { details: { isRefusal: true } })
    }
  }

  /** Restores the marked moments with the real broker, up to the first that has a breach. */
  async breaches(): Promise<readonly string[]> {
    assert.ok(this.#moments.length > 0, 'a moment was marked')
    for (const { clusterId, time } of this.#moments) {
      const { bucket, transactions } = this
      const past: Past = { clusterId, changes: bucket.changes, topics: this.#lives, transactions }
      const { breaches } = await checkRestore(past, time, this.inspect)
      if (breaches.length > 0) return breaches
    }
    return []
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const end of this.#ends.toReversed()) await end()
  }
}
