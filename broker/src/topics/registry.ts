/**
 * The topics of the cluster, and the configs of its brokers. They are rows of the metastore, with a
 * copy in memory.
 *
 * Every change also raises the number in the version row, and is written only if that row is as the
 * copy has it. When another broker was faster, the copy is read anew and the change is tried again.
 * So changes are always made to the newest state, and one read tells whether the copy is current.
 */
import { randomUUID } from 'node:crypto'
import {
  type Metastore,
  MetastoreError,
  type PartitionRecords,
  type RecordBatchOperation,
} from 'waymark'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { BROKER_CONFIGS, type BrokerConfigs } from './broker-configs.ts'
import { checkConfigs, TOPIC_CONFIGS } from './configs.ts'
import { Copy, NO_TEXTS, type Owner, type RowChange, type Topic } from './registry-copy.ts'
import {
  BROKER_KEY,
  brokerRow,
  REGISTRY_PARTITION,
  REGISTRY_ROWS,
  TOPIC_KEY,
  TOPIC_STATE,
  topicRow,
  VERSION_KEY,
  versionRow,
} from './rows.ts'

export type { Topic }

/** Answers list every partition, so their number must have a limit. */
export const PARTITIONS_MAX = 100_000
const NAME = /^[a-zA-Z0-9._-]{1,249}$/

export interface TopicSettings {
  readonly partitions: number
  readonly replicationFactor: number
  readonly configs: ReadonlyMap<string, string>
}

/** Gets a copy of the configs that are set, and changes it. It may be called several times. */
export type ConfigsChange = (texts: Map<string, string>) => void

export class TopicRegistry {
  readonly #store: Metastore
  readonly #rows: PartitionRecords
  readonly #shard: number
  readonly #owner: Owner
  #copy: Copy
  /** The number in the version row that the copy belongs to. undefined: read the copy anew. */
  #changes: number | undefined
  /** Changes and reads of all rows follow one another. */
  #last: Promise<void> = Promise.resolve()

  private constructor(store: Metastore, owner: Owner) {
    const partition = store.partition(REGISTRY_PARTITION.topicId, REGISTRY_PARTITION.partition)
    this.#store = store
    this.#owner = owner
    this.#copy = new Copy(owner)
    this.#rows = partition.records(REGISTRY_ROWS)
    this.#shard = partition.shard
  }

  /**
   * Reads the topics.
   * @param topicDefaults the broker's option of that name
   * @throws KafkaError REQUEST_TIMED_OUT
   */
  static async open(store: Metastore, topicDefaults = NO_TEXTS): Promise<TopicRegistry> {
    const { nodeId } = await store.status()
    const registry = new TopicRegistry(store, { nodeId, topicDefaults })
    await registry.refresh()
    return registry
  }

  // ---------------------------------------------------------------- the copy

  /** As the last refresh() or change has found it. */
  get(name: string): Topic | undefined {
    return this.#copy.topics.get(name)
  }

  byId(topicId: string): Topic | undefined {
    return this.#copy.byId.get(topicId)
  }

  all(): Topic[] {
    return [...this.#copy.topics.values()]
  }

  /** The broker that changes topics: it leads the registry's shard. undefined: none is known. */
  get controller(): number | undefined {
    return this.#store.leaderOf(this.#shard)?.nodeId
  }

  /** The configs that hold for this broker. */
  get configs(): BrokerConfigs {
    return this.#copy.configs
  }

  /** The configs that were set. @param nodeId of a broker, as text; '': for all brokers */
  brokerConfigs(nodeId: string): ReadonlyMap<string, string> {
    return this.#copy.brokers.get(nodeId) ?? new Map()
  }

  /**
   * Sees every change that was acknowledged before this call. It reads one row when there was none.
   * @param timeoutMs for that row; default: as long as the metastore looks for a leader
   * @throws KafkaError REQUEST_TIMED_OUT; the copy stays as it was
   */
  async refresh(timeoutMs?: number): Promise<void> {
    try {
      const changes = await this.#readChanges(timeoutMs)
      if (changes !== this.#changes) await this.#inTurn(() => this.#update())
    } catch (error) {
      throw refusalOf(error)
    }
  }

  async #readChanges(timeoutMs?: number): Promise<number> {
    const row = await this.#rows.get(VERSION_KEY, timeoutMs === undefined ? {} : { timeoutMs })
    return row === undefined ? 0 : versionRow.decode(row).changes
  }

  async #update(): Promise<void> {
    // Read before the other rows: the next refresh() notices a change that comes meanwhile.
    const changes = await this.#readChanges()
    if (changes === this.#changes) return
    const copy = new Copy(this.#owner)
    for await (const { key, value } of this.#rows.scan()) {
      copy.apply({ key: Buffer.from(key).toString(), value })
    }
    this.#copy = copy
    this.#changes = changes
  }

  // ---------------------------------------------------------------- changes
  //
  // All of them also throw REQUEST_TIMED_OUT: the change may have been made, or not. With
  // `validateOnly` they make all checks and change nothing.

  /**
   * Creates a topic under a new id. If one of that name is being deleted, its data goes first.
   * @throws KafkaError TOPIC_ALREADY_EXISTS, INVALID_TOPIC_EXCEPTION, INVALID_PARTITIONS,
   *   INVALID_REPLICATION_FACTOR, INVALID_CONFIG
   */
  async create(name: string, settings: TopicSettings, validateOnly = false): Promise<Topic> {
    if (!validateOnly) await this.#removeData(name)
    return await this.#changeTopic(validateOnly, () => this.#newTopic(name, settings, validateOnly))
  }

  /** As create(), with one write for all. @returns the topics that did not exist */
  async createMissing(wanted: ReadonlyMap<string, TopicSettings>): Promise<Topic[]> {
    for (const name of wanted.keys()) await this.#removeData(name)
    let created: Topic[] = []
    await this.#change(false, () => {
      const missing = [...wanted].filter(([name]) => !this.#copy.topics.has(name))
      created = missing.map(([name, settings]) => this.#newTopic(name, settings, false))
      return created.map(topic => rowOf(topic, TOPIC_STATE.ALIVE))
    })
    return created
  }

  #newTopic(name: string, settings: TopicSettings, validateOnly: boolean): Topic {
    checkName(name)
    if (this.#copy.topics.has(name) || (this.#copy.deleting.has(name) && !validateOnly)) {
      throw new KafkaError(ERROR.TOPIC_ALREADY_EXISTS, `there is a topic ${name} already`)
    }
    const { partitions, replicationFactor } = settings
    checkPartitions(partitions)
    if (replicationFactor < 1) {
      const message = `the replication factor must be 1 or more, not ${replicationFactor}`
      throw new KafkaError(ERROR.INVALID_REPLICATION_FACTOR, message)
    }
    const configs = this.#copy.topicConfigs(checkConfigs(settings.configs, TOPIC_CONFIGS))
    return { name, topicId: randomUUID(), partitions, replicationFactor, configs }
  }

  /** @throws KafkaError UNKNOWN_TOPIC_OR_PARTITION, INVALID_PARTITIONS */
  async grow(name: string, partitions: number, validateOnly = false): Promise<Topic> {
    return await this.#changeTopic(validateOnly, () => {
      const topic = this.#expect(name)
      checkPartitions(partitions)
      if (partitions <= topic.partitions) {
        const message = `${name} has ${topic.partitions} partitions, and can only get more`
        throw new KafkaError(ERROR.INVALID_PARTITIONS, message)
      }
      return { ...topic, partitions }
    })
  }

  /** @throws KafkaError UNKNOWN_TOPIC_OR_PARTITION, INVALID_CONFIG, and what `change` throws */
  async configure(name: string, change: ConfigsChange, validateOnly = false): Promise<Topic> {
    return await this.#changeTopic(validateOnly, () => {
      const topic = this.#expect(name)
      const texts = new Map(topic.configs.texts)
      change(texts)
      return { ...topic, configs: this.#copy.topicConfigs(checkConfigs(texts, TOPIC_CONFIGS)) }
    })
  }

  /**
   * @param nodeId of a broker, as text; '': for all brokers
   * @throws KafkaError INVALID_REQUEST, which Kafka has for brokers, and what `change` throws
   */
  async configureBroker(
    nodeId: string,
    change: ConfigsChange,
    validateOnly = false,
  ): Promise<void> {
    await this.#change(validateOnly, () => {
      const texts = new Map(this.brokerConfigs(nodeId))
      change(texts)
      const configs = configsOf(checkConfigs(texts, BROKER_CONFIGS, ERROR.INVALID_REQUEST))
      return { key: BROKER_KEY + nodeId, value: brokerRow.encode({ configs }) }
    })
  }

  /**
   * Deletes a topic: it is gone for clients, and its name can be used again. Call removeDeleted()
   * afterwards.
   * @throws KafkaError UNKNOWN_TOPIC_ID
   */
  async delete(topicId: string): Promise<void> {
    await this.#change(false, () => {
      const topic = this.#copy.byId.get(topicId)
      if (topic === undefined) {
        throw new KafkaError(ERROR.UNKNOWN_TOPIC_ID, `there is no topic with the id ${topicId}`)
      }
      return rowOf(topic, TOPIC_STATE.DELETING)
    })
  }

  /** Removes the data of all deleted topics, also of those that an earlier run has left. */
  async removeDeleted(): Promise<void> {
    for (const name of [...this.#copy.deleting.keys()]) await this.#removeData(name)
  }

  async #removeData(name: string): Promise<void> {
    const topicId = this.#copy.deleting.get(name)
    if (topicId === undefined) return
    try {
      while ((await this.#store.removeTopics([topicId])).notRemoved.length > 0);
    } catch (error) {
      throw refusalOf(error)
    }
    await this.#change(false, () =>
      this.#copy.deleting.get(name) === topicId
        ? { key: TOPIC_KEY + name, value: undefined }
        : undefined,
    )
  }

  #expect(name: string): Topic {
    const topic = this.#copy.topics.get(name)
    if (topic !== undefined) return topic
    throw new KafkaError(ERROR.UNKNOWN_TOPIC_OR_PARTITION, `there is no topic ${name}`)
  }

  async #changeTopic(validateOnly: boolean, edit: () => Topic): Promise<Topic> {
    const edited: Topic[] = []
    await this.#change(validateOnly, () => {
      const topic = edit()
      edited[0] = topic
      return rowOf(topic, TOPIC_STATE.ALIVE)
    })
    return edited[0]
  }

  /** @param edit makes a change to the newest state; undefined: there is nothing to do */
  async #change(
    validateOnly: boolean,
    edit: () => RowChange | RowChange[] | undefined,
  ): Promise<void> {
    await this.#inTurn(async () => {
      for (;;) {
        await this.#update()
        const rows = [edit() ?? []].flat()
        if (rows.length === 0 || validateOnly) return
        if (await this.#write(rows)) return
      }
    }).catch(error => {
      throw refusalOf(error)
    })
  }

  /** @returns false when another broker has changed the registry: nothing was written */
  async #write(rows: readonly RowChange[]): Promise<boolean> {
    const changes = this.#changes ?? 0
    const before = changes === 0 ? null : versionRow.encode({ changes })
    // If the outcome of this write stays unknown, the copy must be read anew.
    this.#changes = undefined
    try {
      await this.#rows.batch(
        [
          ...rows.map(({ key, value }): RecordBatchOperation => {
            return value === undefined ? { type: 'delete', key } : { type: 'put', key, value }
          }),
          { type: 'put', key: VERSION_KEY, value: versionRow.encode({ changes: changes + 1 }) },
        ],
        { expect: [{ key: VERSION_KEY, value: before }], requestId: randomUUID() },
      )
    } catch (error) {
      if (error instanceof MetastoreError && error.code === 'CONFLICT') return false
      throw error
    }
    for (const row of rows) this.#copy.apply(row)
    this.#changes = changes + 1
    return true
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const result = this.#last.then(work)
    this.#last = result.catch(() => {})
    return result
  }
}

/** @throws KafkaError INVALID_TOPIC_EXCEPTION */
export function checkName(name: string): void {
  if (NAME.test(name) && name !== '.' && name !== '..') return
  const message =
    'the name of a topic has 1 to 249 characters of [a-zA-Z0-9._-], and is not . or ..'
  throw new KafkaError(ERROR.INVALID_TOPIC_EXCEPTION, message)
}

function checkPartitions(partitions: number): void {
  if (partitions >= 1 && partitions <= PARTITIONS_MAX) return
  const message = `a topic has 1 to ${PARTITIONS_MAX} partitions, not ${partitions}`
  throw new KafkaError(ERROR.INVALID_PARTITIONS, message)
}

function rowOf({ name, configs, ...topic }: Topic, state: number): RowChange {
  const value = topicRow.encode({ ...topic, state, configs: configsOf(configs.texts) })
  return { key: TOPIC_KEY + name, value }
}

function configsOf(texts: ReadonlyMap<string, string>): { name: string; value: string }[] {
  return [...texts].map(([name, value]) => ({ name, value }))
}

/** What the metastore cannot do now, clients try again. */
function refusalOf(error: unknown): unknown {
  if (!(error instanceof MetastoreError)) return error
  return new KafkaError(ERROR.REQUEST_TIMED_OUT, `the metastore does not answer: ${error.message}`)
}
