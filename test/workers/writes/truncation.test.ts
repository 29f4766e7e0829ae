/**
 * Goal: truncations that share a write leave the rows and get the answers of single ones.
 * Method: two Shards get the same random history. One runs each burst of truncations by truncate(),
 * the other call by call; then all their rows are compared.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader, ByteWriter, toHex } from '../../../src/codec/bytes.ts'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { ROW_TYPE } from '../../../src/codec/keys.ts'
import { RowBatchReader } from '../../../src/codec/row-batch.ts'
import { formatUuid, UUID_BYTES } from '../../../src/codec/uuid.ts'
import { checkAddObjects } from '../../../src/main/api/add-objects-request.ts'
import { Router } from '../../../src/main/api/router.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { rowVisits } from '../../../src/shared/memtable/row-visits.ts'
import { attempt, findPartition, objectOf } from '../../../src/shared/reads/read.ts'
import { encodeWrite } from '../../../src/shared/writes/parts.ts'
import {
  STEP_ROWS_MAX,
  WRITE_KIND,
  type WriteKind,
} from '../../../src/shared/writes/write-kinds.ts'
import { Shard, type ShardOptions } from '../../../src/workers/lsm/shard.ts'
import { SHARED_ROWS_MAX, type Truncation } from '../../../src/workers/writes/truncation.ts'
import { Random } from '../../support/random.ts'

const TOPIC_ID = '11111111-1111-4111-8111-111111111111'
/** The inverse of the factor in the hash of object ids, modulo 2^32. */
const HASH_INVERSE = 0x0e8b2f51
const router = new Router(1)

function cut(partition: number, offset: number): Truncation {
  return { tp: router.route({ topicId: TOPIC_ID, partition }, '').tp, offset }
}

class Logs {
  readonly shard: Shard
  /** The next offset of each partition. */
  readonly ends: number[] = []
  /** The batches that write() has made. */
  readonly batches: Uint8Array[] = []

  constructor() {
    let ids = 0
    const options = {
      ...{ shard: 0, uuid: new Uint8Array(UUID_BYTES), memtableBytesMax: 2 ** 30, now: () => 1 },
      // Every four ids in a row have the same hash in ObjectChanges.
      newId: (id: Uint8Array) =>
        new DataView(id.buffer).setInt32(12, Math.imul(ids++, HASH_INVERSE), true),
    }
    const memtable = new Memtable(new SharedArrayBuffer(32 * 1024 * 1024))
    this.shard = new Shard(options as unknown as ShardOptions, { id: 1, memtable })
  }

  write(kind: WriteKind, put: (out: ByteWriter) => void): ByteReader {
    const out = new ByteWriter()
    const batch = this.shard.write(new ByteReader(encodeWrite(kind, undefined, put), 'write'), out)
    if (batch !== undefined) this.batches.push(batch.slice())
    return new ByteReader(out.take(), 'answer')
  }

  /** Adds one object with an extent of two offsets for each partition. @returns its id */
  append(partitions: readonly number[], term = 1): Uint8Array {
    const id = this.write(WRITE_KIND.preregisterObjects, out => out.varint(1)).raw(UUID_BYTES)
    const extents = partitions.map(partition => {
      const baseOffset = this.ends[partition] ?? 0
      this.ends[partition] = baseOffset + 2
      const place = { topicPartition: { topicId: TOPIC_ID, partition }, baseOffset }
      const sizeBytes = 1 + partition
      return { ...place, lastOffset: baseOffset + 1, maxTimestamp: 1, position: 0, sizeBytes }
    })
    const terms = extents.map(({ topicPartition, baseOffset }) => {
      return { topicPartition, terms: [{ term, startOffset: baseOffset }] }
    })
    const objects = [{ objectId: formatUuid(id), footerPosition: 0, sizeBytes: 1, extents }]
    const checked = checkAddObjects(router, { objects, terms })
    assert.equal(this.write(WRITE_KIND.addObjects, out => checked.put(out, 0)).remaining, 0)
    return id
  }

  alone({ tp, offset }: Truncation): boolean | MetastoreError {
    const put = (out: ByteWriter): unknown => out.raw(tp).varint(offset)
    return attempt(() => this.write(WRITE_KIND.setStartOffset, put).u8() === 1)
  }

  /** @returns the outcomes, and the keys of each batch */
  together(truncations: readonly Truncation[]): { outcomes: unknown[]; batches: string[][] } {
    const outcomes: unknown[] = []
    const batches: string[][] = []
    while (outcomes.length < truncations.length) {
      const write = this.shard.truncate(truncations.slice(outcomes.length))
      outcomes.push(...write.outcomes)
      if (write.batch !== undefined) batches.push(keysOf(write.batch))
    }
    return { outcomes, batches }
  }

  rows(): string[] {
    const rows: string[] = []
    for (const type of [ROW_TYPE.partition, ROW_TYPE.extent, ROW_TYPE.term, ROW_TYPE.object]) {
      const scan = this.shard.view().cursor(Uint8Array.of(type))
      for (scan.seekFirst(); scan.valid; scan.next()) {
        rows.push(`${toHex(scan.key())} ${toHex(scan.value())}`)
      }
    }
    return rows
  }
}

function keysOf(batch: Uint8Array): string[] {
  const keys: string[] = []
  for (const row = new RowBatchReader().reset(batch); row.next(); ) {
    keys.push(toHex(batch.subarray(row.keyStart, row.keyStart + row.keyLength)))
  }
  return keys
}

function plain(outcome: unknown): unknown {
  return outcome instanceof MetastoreError ? `${outcome.code} ${outcome.message}` : outcome
}

test('shared truncations give the answers and rows of single ones', () => {
  const random = new Random(7)
  const [shared, single] = [new Logs(), new Logs()]
  const all = Array.from({ length: 12 }, (_, i) => i)
  for (let round = 1; round <= 60; round++) {
    for (let left = random.below(8); left > 0; left--) {
      const partitions = all.filter(partition => partition === 0 || random.below(3) > 0)
      for (const logs of [shared, single]) logs.append(partitions, round)
    }
    // Partition 12 does not exist, and some offsets are past the end or below the start.
    const burst = Array.from({ length: 1 + random.below(16) }, () => {
      const partition = random.below(13)
      return cut(partition, Math.max(0, (single.ends[partition] ?? 0) + 2 - random.below(24)))
    })
    const { outcomes, batches } = shared.together(burst)
    assert.deepEqual(
      outcomes.map(plain),
      burst.map(one => plain(single.alone(one))),
    )
    for (const keys of batches) assert.equal(new Set(keys).size, keys.length)
    assert.deepEqual(shared.rows(), single.rows())
  }
})

test('a truncation writes the same batch with and without the head of its partition', () => {
  const random = new Random(11)
  // A shard that applies the batches of another one has no heads.
  const [leader, follower] = [new Logs(), new Logs()]
  let term = 1
  const starts = [0, 0, 0]
  for (let round = 0; round < 400; round++) {
    for (let left = random.below(4); left > 0; left--) {
      if (random.below(4) === 0) term++
      leader.append([0, 1, 2], term)
    }
    for (const batch of leader.batches.splice(0)) follower.shard.apply(batch, 0, batch.length)
    // Some offsets are inside an extent, at the end of the log, or past it.
    const partition = random.below(3)
    const one = cut(partition, starts[partition] + random.below(20))
    const outcome = plain(leader.alone(one))
    assert.equal(outcome, plain(follower.alone(one)))
    assert.deepEqual(leader.batches.splice(0), follower.batches.splice(0))
    if (outcome === true) starts[partition] = one.offset
  }
})

test('a truncation within a term visits neither the terms nor the last extent', () => {
  const logs = new Logs()
  for (let i = 0; i < 10; i++) logs.append([0], i < 8 ? 1 : 2)
  const visitsOf = (offset: number): number => {
    const before = rowVisits.count
    assert.equal(logs.alone(cut(0, offset)), true)
    return rowVisits.count - before
  }
  const [first, second] = [visitsOf(2), visitsOf(4)]
  // The first one has read both terms.
  assert.deepEqual([first, second], [4, 2])
})

test('objects whose ids have the same hash are counted down separately', () => {
  const logs = new Logs()
  const ids = Array.from({ length: 8 }, () => logs.append([0, 1, 2]))
  logs.together([cut(0, 16), cut(1, 8)])
  const live = ids.map(id => objectOf(logs.shard.view(), id).liveExtents)
  assert.deepEqual(live, [1, 1, 1, 1, 2, 2, 2, 2])
})

test('a shared write is bounded, and so is the step of each call', () => {
  const logs = new Logs()
  const all = Array.from({ length: 20 }, (_, i) => i)
  for (let i = 0; i <= STEP_ROWS_MAX; i++) logs.append(all)
  const { outcomes, batches } = logs.together(all.map(one => cut(one, logs.ends[one])))
  assert.deepEqual(outcomes, Array(all.length).fill(false))
  assert.equal(batches.length, 2)
  for (const keys of batches) {
    assert.ok(keys.length <= SHARED_ROWS_MAX + 2 * STEP_ROWS_MAX, `${keys.length} rows`)
    assert.equal(keys.filter(key => key.startsWith('04')).length, STEP_ROWS_MAX)
  }
})

test("a topic's removal updates an object about once for many logs, in bounded steps", () => {
  const logs = new Logs()
  const all = Array.from({ length: 70 }, (_, i) => i)
  // The logs grow at four rates. One of them is empty.
  const ids = Array.from({ length: 300 }, (_, n) =>
    logs.append(all.filter(one => n % [1, 2, 3, 300][one % 4] === 0)),
  )
  logs.alone(cut(3, 2))
  const topic = cut(0, 0).tp.subarray(0, UUID_BYTES)
  const countOf = (keys: string[], type: string) => keys.filter(key => key.startsWith(type)).length
  let objectRows = 0
  for (let isDone = false; !isDone; ) {
    isDone = logs.write(WRITE_KIND.removeTopics, out => out.raw(topic)).u8() === 1
    const keys = keysOf(logs.batches[logs.batches.length - 1])
    assert.ok(keys.length <= 2 * STEP_ROWS_MAX)
    objectRows += countOf(keys, '04')
    const view = logs.shard.view()
    const rows = all.flatMap(one => findPartition(view, cut(one, 0).tp) ?? [])
    for (const row of rows) assert.equal(row.nextOffset - row.startOffset, 2 * row.extentCount)
    assert.equal(
      ids.reduce((sum, id) => sum + objectOf(view, id).liveExtents, 0),
      rows.reduce((sum, row) => sum + row.extentCount, 0),
    )
  }
  assert.equal(logs.rows().length, ids.length)
  assert.ok(objectRows < 3 * ids.length, `${objectRows} rows`)
})

test("a step of a topic's removal is no larger where logs share no objects", () => {
  for (const count of [1, 3, 50]) {
    const logs = new Logs()
    for (let n = 0; n < 2200; n++) logs.append([n % count])
    const topic = cut(0, 0).tp.subarray(0, UUID_BYTES)
    logs.batches.length = 0
    while (logs.write(WRITE_KIND.removeTopics, out => out.raw(topic)).u8() === 0);
    assert.equal(logs.batches.length, 3)
    for (const batch of logs.batches) assert.ok(keysOf(batch).length <= 2 * STEP_ROWS_MAX + 2)
    assert.equal(logs.rows().length, 2200)
  }
})
