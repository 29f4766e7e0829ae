/** A metastore in memory, with a bucket that can fail, and the logs of a broker over it. */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type GetOptions,
  type Logger,
  Metastore,
  MetastoreError,
  type ObjectInfo,
  type ObjectPage,
  type ObjectStore,
  type PutAnswer,
  type PutOptions,
} from 'waymark'
import { Leadership } from '../../src/cluster/leadership.ts'
import { Logs, type LogsOptions } from '../../src/log/logs.ts'
import { Counts } from '../../src/metrics/counts.ts'
import { NO_LOGIN } from '../../src/network/identity.ts'
import type { BrokerContext, Client } from '../../src/requests/context.ts'
import { RefusalLog } from '../../src/requests/refusal-log.ts'
import { TopicConfigs } from '../../src/topics/configs.ts'
import { newBuffers } from '../support/buffers.ts'

export const TOPIC_ID = '11111111-1111-4111-8111-111111111111'

export const NO_LOGGER: Logger = { debug() {}, info() {}, warn() {}, error() {} }

const DATA_PREFIX = 'object/'

/** Objects in memory. */
export class Bucket implements ObjectStore {
  readonly #objects = new Map<string, { body: Uint8Array; info: ObjectInfo }>()
  /** The next puts of record batches fail. */
  putFailures = 0
  /** Keys and positions of the record batches that were read. */
  readonly gets: string[] = []
  /** Called before record batches are read. */
  beforeGet: () => Promise<void> = async () => {}
  /** May change the record batches that a get returns. */
  afterGet: (bytes: Uint8Array) => void = () => {}
  /** Called before anything is put. */
  beforePut: () => Promise<void> = async () => {}

  async put(key: string, body: Uint8Array, options: PutOptions = {}): Promise<PutAnswer> {
    await this.beforePut()
    if (key.startsWith(DATA_PREFIX) && this.putFailures > 0) {
      this.putFailures--
      throw new MetastoreError('UNAVAILABLE', 'no access', { details: { isRefusal: true } })
    }
    const { ifNoneMatch, ifMatch, metadata = {} } = options
    const present = this.#objects.get(key)
    if (ifNoneMatch === true && present !== undefined) return 'exists'
    if (ifMatch !== undefined && present?.info.version !== ifMatch) return 'changed'
    const version = String(Number(present?.info.version ?? 0) + 1)
    const info = { sizeBytes: body.length, modifiedAt: Date.now(), metadata, version }
    this.#objects.set(key, { body: Uint8Array.from(body), info })
    return 'created'
  }

  async get(key: string, { offset = 0, length }: GetOptions = {}): Promise<Uint8Array | null> {
    if (key.startsWith(DATA_PREFIX)) {
      this.gets.push(`${key}@${offset}`)
      await this.beforeGet()
    }
    const body = this.#objects.get(key)?.body
    const bytes = body?.slice(offset, length === undefined ? undefined : offset + length) ?? null
    if (bytes !== null && key.startsWith(DATA_PREFIX)) this.afterGet(bytes)
    return bytes
  }

  async head(key: string): Promise<ObjectInfo | null> {
    return this.#objects.get(key)?.info ?? null
  }

  async list(prefix: string, { after = '', limit = 1000 } = {}): Promise<ObjectPage> {
    const keys = [...this.#objects.keys()].filter(key => key.startsWith(prefix) && key > after)
    const page = keys.sort().slice(0, limit)
    const objects = page.map(key => {
      const { sizeBytes = 0, modifiedAt = 0 } = this.#objects.get(key)?.info ?? {}
      return { key, sizeBytes, modifiedAt }
    })
    return { objects, next: keys.length > limit ? (page.at(-1) ?? null) : null }
  }

  async delete(keys: readonly string[]): Promise<void> {
    for (const key of keys) this.#objects.delete(key)
  }
}

/** Ends with `await using`. */
export interface Storage extends AsyncDisposable {
  readonly store: Metastore
  readonly bucket: Bucket
  /**
   * New logs, as a broker that has just started has them.
   * @param calls replace those of the metastore
   */
  newLogs(options?: Partial<LogsOptions>, calls?: Partial<Metastore>): Logs
}

/** By default no request is repeated, because tests hold requests and count them. */
export async function openStorage(
  shards = 1,
  { repeatSlowRequests = false } = {},
): Promise<Storage> {
  const dataDir = await mkdtemp(join(tmpdir(), 'waymark-broker-test-'))
  const bucket = new Bucket()
  const options = { dataDir, objectStore: bucket, shards, workers: 1, durability: 'os' } as const
  const store = await Metastore.open({ ...options, repeatSlowRequests })
  const logs: Logs[] = []
  return {
    store,
    bucket,
    newLogs(options = {}, calls = {}) {
      const made = new Logs(withCalls(store, calls), { ...LOGS_OPTIONS, ...options })
      logs.push(made)
      return made
    },
    async [Symbol.asyncDispose]() {
      for (const made of logs) await made.close()
      await store.close()
      await rm(dataDir, { recursive: true })
    },
  }
}

/** An object with some of its methods replaced. */
export function withCalls<T extends object>(target: T, calls: Partial<T>): T {
  return new Proxy(target, {
    get(_, name) {
      const value = calls[name as keyof T] ?? target[name as keyof T]
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}

const LOGS_OPTIONS: LogsOptions = {
  ...{ nodeId: 1, uploadIntervalMs: 0, objectBytesMax: 8 * 2 ** 20, cacheBytesMax: 2 ** 28 },
  readCacheBytesMax: 2 ** 27,
  buffers: newBuffers(),
  isBucketOnDisk: false,
  logger: NO_LOGGER,
}

/** What the handlers of requests need, with one topic. */
export function newBroker(store: Metastore, logs: Logs, partitions: number): BrokerContext {
  const configs = new TopicConfigs(new Map())
  const topic = { name: 'topic', topicId: TOPIC_ID, partitions, replicationFactor: 1, configs }
  const topics = {
    get: (name: string) => (name === topic.name ? topic : undefined),
    byId: (topicId: string) => (topicId === TOPIC_ID ? topic : undefined),
  }
  const [leadership, refusals] = [new Leadership(store, 1), new RefusalLog(NO_LOGGER)]
  return {
    store,
    logs,
    topics,
    leadership,
    refusals,
    counts: new Counts(),
  } as unknown as BrokerContext
}

export function newClient(version: number): Client {
  return { ...NO_LOGIN, version, clientId: 'test', host: '127.0.0.1', isClosed: false }
}
