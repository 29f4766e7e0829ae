/** The process that is measured: a broker or a metastore of some build. subject.ts starts it. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { Build } from '../../../bench/harness/build.ts'
import { Random } from '../../../bench/harness/random.ts'
import type { Metastore, ReadReplica } from '../../../src/index.ts'
import { eventOf } from '../clients/events.ts'
import { Ranges, type Way } from './ranges.ts'
import type { SubjectSettings } from './subject.ts'
import { threadMeter } from './thread-times.ts'

const MIB = 1024 * 1024
const PARTITION = { topicId: 'be9c4ba0-0000-4000-8000-000000000000', partition: 0 }
const ROWS_A_BATCH = 500
const LOOKUPS_AT_ONCE = 16

const times = await threadMeter()
const { checkout, directory, bucket } = JSON.parse(process.argv[2]) as SubjectSettings
const build = new Build(checkout)
const options = { ...bucket, dataDir: join(directory, 'data'), shards: 1 }
const random = new Random(1)
let store: Metastore | undefined
let replica: ReadReplica | undefined
let rows = 0
const ranges = new Map<Way, Ranges>()

const keyOf = (row: number): string => `event/${String(row).padStart(10, '0')}`

const CALLS = {
  times,

  /** Its caches are small enough for the first round to fill them. @returns its address */
  async startBroker(cacheBytes: number): Promise<string> {
    const { Broker } = await build.broker()
    const broker = await Broker.start({
      metastore: options,
      cacheBytesMax: cacheBytes,
      readCacheBytesMax: 2 * cacheBytes,
      uploadIntervalMs: 250,
      upkeep: { levelling: false },
    })
    return broker.address
  },

  /** Writes events as rows. @returns their bytes */
  async write(bytesMin: number): Promise<number> {
    store ??= await (await build.store()).Metastore.open({ ...options, memtableBytesMax: 64 * MIB })
    let sizeBytes = 0
    while (sizeBytes < bytesMin) {
      const puts = Array.from({ length: ROWS_A_BATCH }, () => {
        const value = Buffer.from(eventOf(rows))
        sizeBytes += value.length
        return { type: 'put', key: keyOf(rows++), value } as const
      })
      await store.records('events').batch(PARTITION, puts)
    }
    return sizeBytes
  },

  async flush(): Promise<void> {
    await store?.flush()
  },

  /** Closes the store, and opens a replica that keeps no block. */
  async openReplica(): Promise<void> {
    const { clusterId } = store as Metastore
    await store?.close()
    const { ReadReplica } = await build.store()
    const dataDir = join(directory, 'replica')
    const caches = { blockCacheBytesMax: 0, cacheBytesMax: 0 }
    replica = await ReadReplica.open({ ...bucket, ...caches, clusterId, dataDir })
  },

  async lookUp(count: number): Promise<void> {
    const events = (replica as ReadReplica).records('events')
    let left = count
    const lookUp = async (): Promise<void> => {
      while (left-- > 0) {
        const row = random.below(rows)
        const value = await events.get(PARTITION, keyOf(row))
        assert.equal(Buffer.from(value ?? []).toString(), eventOf(row))
      }
    }
    await Promise.all(Array.from({ length: LOOKUPS_AT_ONCE }, lookUp))
  },

  /** Puts the object whose ranges getRanges() reads. */
  async putObject(way: Way, sizeBytes: number): Promise<void> {
    if (way === 'bare') return void ranges.set(way, await Ranges.bare(bucket, sizeBytes))
    store ??= await (await build.store()).Metastore.open(options)
    ranges.set(way, await Ranges.ofStore(store, sizeBytes, way === 'into'))
  },

  async getRanges(way: Way, count: number, sizeBytes: number): Promise<void> {
    await (ranges.get(way) as Ranges).read(count, sizeBytes)
  },
}

export type SubjectCalls = typeof CALLS

process.on('message', async ([name, ...given]: [keyof SubjectCalls, ...unknown[]]) => {
  process.send?.({ value: await Reflect.apply(CALLS[name], CALLS, given) })
})
process.on('disconnect', () => process.exit())
process.send?.('ready')
