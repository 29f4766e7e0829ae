/**
 * A shard's tail shipper over a log, a bucket, a clock and a manifest of the test's own. Objects
 * are made and put by the real tasks, on this thread.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { tailOfKey, tailPrefix } from '../../../src/codec/bucket/bucket-layout.ts'
import { decodeTail, type Tail } from '../../../src/codec/bucket/tail.ts'
import { encodeLogRecord, LOG_ENTRY, logRecordBytes } from '../../../src/codec/log/log-format.ts'
import { RowBatchBuilder } from '../../../src/codec/row-batch.ts'
import { uuidBytes } from '../../../src/codec/uuid.ts'
import { Slots } from '../../../src/main/base/slots.ts'
import { ENTRY_KIND } from '../../../src/main/log/replicated-log.ts'
import type { Entry } from '../../../src/main/raft/entry.ts'
import { TailShipper } from '../../../src/main/storage/tail-shipper.ts'
import { TransientRows } from '../../../src/main/storage/transient-rows.ts'
import type { IoRunner } from '../../../src/main/threads/io-pool.ts'
import type { EntryPlace, IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { clock } from '../../../src/shared/clock.ts'
import { runIoTask } from '../../../src/workers/io/run-io-task.ts'
import { type FaultPlan, FaultyObjectStore } from '../../support/faulty-object-store.ts'
import { tenureOf } from '../shard/tenures.ts'

export const CLUSTER = '00112233-4455-6677-8899-aabbccddeeff'
export const SHARD = '11111111-2222-4333-8444-555555555555'
export const INTERVAL_MS = 1000
/** Of a task, by the real clock: of a bucket that answers, and of one from which no answer comes. */
const DEADLINE_MS = 60_000
const SHORT_DEADLINE_MS = 250

export function batchOf(sequence: number, valueBytes = 1): Uint8Array {
  const batch = new RowBatchBuilder().begin(uuidBytes(SHARD), sequence)
  // Nothing that LZ4 could make small.
  batch.put(Uint8Array.of(1), randomBytes(valueBytes))
  return batch.finish().slice()
}

type Range = { from: number; to: number; bytesMax: number }

interface FakeShard {
  readonly number: number
  readonly uuid: string
  manifest: { lastSequence: number; lastIndex: number } | null
  visibleSequence: number
  readonly progress: { index: number }
  readonly memtables: { unflushedSince: number | undefined }
}

/** What a node has committed, and how far the bucket is. */
export class TailFixture {
  now = 100_000
  term = 7
  readonly bucket: FaultyObjectStore
  readonly tasks: IoTask['type'][] = []
  /** By sequence: every batch that was committed. */
  readonly committed: Uint8Array[] = []
  readonly shard: FakeShard = {
    number: 0,
    uuid: SHARD,
    manifest: null,
    visibleSequence: 0,
    progress: { index: 0 },
    memtables: { unflushedSince: undefined },
  }
  readonly committer: {
    announced: FakeShard['manifest']
    readonly announcedSequence: number
    isAnnounced: boolean
  } = {
    announced: null,
    get announcedSequence() {
      return this.announced?.lastSequence ?? 0
    },
    isAnnounced: true,
  }
  /** Rejects while the bucket is not the node's. */
  checkClaim: () => Promise<void> = () => Promise.resolve()
  /** Before a task begins. */
  gate: () => Promise<void> = () => Promise.resolve()
  #deadlineMs = DEADLINE_MS
  /** Told of each look into the log. */
  onRead: () => void = () => {}
  readonly #entries: Entry[] = []
  #firstIndex = 1
  readonly #places: EntryPlace[] = []

  constructor(bucket: MemoryObjectStore = new MemoryObjectStore()) {
    this.bucket = new FaultyObjectStore(bucket, () => null)
  }

  /** From now on the bucket fails, and tasks soon give up. */
  fail(plan: FaultPlan): void {
    this.bucket.plan = plan
    this.#deadlineMs = SHORT_DEADLINE_MS
  }

  /** From now on it does not, however busy the machine is. */
  heal(): void {
    this.bucket.plan = () => null
    this.#deadlineMs = DEADLINE_MS
  }

  /** A leadership begins. */
  shipper(logReads: Slots = new Slots(1)): TailShipper {
    const tenure = tenureOf({ term: this.term, sequence: this.committed.length })
    const io = {
      run: async (task: IoTask) => {
        this.tasks.push(task.type)
        await this.gate()
        const noCache = (): never => assert.fail('tails are not cached')
        return runIoTask(task, {
          ...{ bucket: this.bucket, deadlineMs: this.#deadlineMs, cacheOf: noCache },
        })
      },
    } as IoRunner
    const log = {
      term: () => this.term,
      entries: (_: number, from: number, to: number, bytesMax: number) => {
        this.onRead()
        return this.#read(Math.max(from, this.#firstIndex), to, bytesMax)
      },
    }
    const logger = { debug() {}, info() {}, warn() {}, error() {} }
    const context = {
      disk: { places: (_: number, range: Range) => this.#placesOf(range) },
      ...{ log, io, clusterId: CLUSTER, options: { compression: 'lz4', logger } },
      ...{ claim: { check: () => this.checkClaim() }, slots: { logReads } },
      transient: new TransientRows(),
    }
    clock.monotonicMs = () => this.now
    const parts = [
      context,
      this.shard,
      Object.create(this.committer, { tenure: { value: tenure } }),
    ] as unknown
    return new TailShipper(...(parts as ConstructorParameters<typeof TailShipper>))
  }

  /** Rows are committed and take effect. */
  commit(count: number, valueBytes = 1): void {
    for (let i = 0; i < count; i++) {
      const batch = batchOf(this.committed.length + 1, valueBytes)
      this.committed.push(batch)
      this.append(ENTRY_KIND.rows, batch)
    }
    this.takeEffect()
  }

  append(kind: number, payload: Uint8Array): void {
    this.#entries.push({ term: this.term, index: this.#entries.length + 1, kind, payload })
  }

  /** Writes the entries that have no place yet into a new file, where an I/O thread finds them. */
  writeLog(path: string): void {
    let offset = 0
    const records = this.#entries.slice(this.#places.length).map(entry => {
      const { kind, term, index, payload } = entry
      const record = new Uint8Array(logRecordBytes(payload.length))
      encodeLogRecord(record, 0, LOG_ENTRY, kind, 0, 0, 0, term, index, payload)
      this.#places.push({ path, offset, sizeBytes: record.length })
      offset += record.length
      return record
    })
    writeFileSync(path, Buffer.concat(records))
  }

  #placesOf({ from, to, bytesMax }: Range): EntryPlace[] {
    let sum = 0
    return this.#places.slice(from - 1, to - 1).filter(({ sizeBytes }) => {
      sum += sizeBytes
      return sum - sizeBytes < bytesMax
    })
  }

  takeEffect(): void {
    this.shard.progress.index = this.#entries.length
    this.shard.visibleSequence = this.committed.length
    this.shard.memtables.unflushedSince ??= this.now
  }

  /** A flush of everything: freeze, manifest, pointer, cut. */
  flush(): void {
    this.beginFlush()()
    this.shard.memtables.unflushedSince = undefined
  }

  /** Freezes. @returns the other steps */
  beginFlush(): () => void {
    this.append(ENTRY_KIND.freeze, new Uint8Array(8))
    const [lastIndex, lastSequence] = [this.#entries.length, this.committed.length]
    return () => {
      this.append(ENTRY_KIND.manifest, new Uint8Array(8))
      this.shard.manifest = { lastSequence, lastIndex }
      this.shard.progress.index = this.#entries.length
      this.committer.announced = this.shard.manifest
      this.#firstIndex = lastIndex + 1
    }
  }

  /** A look, and all the objects that it leads to. @returns their count */
  async interval(shipper: TailShipper): Promise<number> {
    this.now += INTERVAL_MS
    if (!shipper.look()) return 0
    for (let count = 0; ; ) {
      const { sizeBytes, hasMore } = await shipper.ship()
      if (sizeBytes > 0) count++
      if (!hasMore) return count
    }
  }

  async tails(): Promise<Tail[]> {
    const plan = this.bucket.plan
    this.bucket.plan = () => null
    const { objects } = await this.bucket.list(tailPrefix(SHARD))
    const tails: Tail[] = []
    for (const { key } of objects) {
      const bytes = await this.bucket.get(key)
      assert.ok(bytes)
      const tail = decodeTail(bytes, key)
      const { shard, epoch, first, last } = tail
      assert.deepEqual(tailOfKey(key), { shard, epoch, first, last })
      tails.push(tail)
    }
    this.bucket.plan = plan
    return tails
  }

  /** First and last of each object, by name. */
  async ranges(): Promise<[number, number][]> {
    return (await this.tails()).map(({ first, last }) => [first, last])
  }

  /** Every batch after `after` is in the bucket, and none that was not committed. */
  async expectWhole(after = 0): Promise<void> {
    const found = new Map<number, Uint8Array>()
    for (const { first, batches } of await this.tails()) {
      for (const [i, batch] of batches.entries()) found.set(first + i, batch)
    }
    for (const [i, batch] of this.committed.entries()) {
      if (i >= after) assert.deepEqual(found.get(i + 1), batch, `sequence ${i + 1}`)
    }
    assert.ok(Math.max(0, ...found.keys()) <= this.committed.length)
  }

  #read(from: number, to: number, bytesMax: number): Entry[] {
    const found: Entry[] = []
    let sum = 0
    for (const entry of this.#entries.slice(from - 1, to - 1)) {
      sum += entry.payload.length
      if (found.length > 0 && sum > bytesMax) break
      found.push(entry)
    }
    return found
  }
}
