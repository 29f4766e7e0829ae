/**
 * Goal: addObjects sends and stores exactly the bytes of docs/inside/formats.md, although it writes
 * whole words and copies its rows from the request.
 * Method: random requests go through the real encoder and a real Shard. A model builds the same
 * request and the same batch with the plain encoders, and their bytes are compared.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NewExtent, NewObject, PartitionTerms } from '../../../src/api.ts'
import { ByteReader, ByteWriter, toHex } from '../../../src/codec/bytes.ts'
import { hash32 } from '../../../src/codec/hash.ts'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { putRecordRow, RowBatchBuilder } from '../../../src/codec/row-batch.ts'
import {
  DROP_REASON,
  encodeExtent,
  encodeObject,
  encodePartition,
  encodeTerm,
  OBJECT_STATE,
  type ObjectRow,
  putDropped,
} from '../../../src/codec/rows.ts'
import { formatUuid, UUID_BYTES, uuidBytes } from '../../../src/codec/uuid.ts'
import { checkAddObjects } from '../../../src/main/api/add-objects-request.ts'
import type { NewRecords } from '../../../src/main/api/added-records.ts'
import { type RoutedPartition, Router } from '../../../src/main/api/router.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { encodeWrite } from '../../../src/shared/writes/parts.ts'
import { WRITE_KIND, WRITE_OPTION } from '../../../src/shared/writes/write-kinds.ts'
import { Shard, type ShardOptions } from '../../../src/workers/lsm/shard.ts'
import { newObject } from '../../../src/workers/writes/object-changes.ts'
import { noise, Random, shuffled } from '../../support/random.ts'

const NOW = 1_800_000_000_000
const SHARD_ID = new Uint8Array(UUID_BYTES)
const OPTIONS = WRITE_OPTION.records | WRITE_OPTION.skipRefused
/** In the order of their keys. */
const KINDS = ['z', 'producers']
const router = new Router(2)
const keys = new KeyBuilder()
const scratch = new ByteWriter()

/** A partition in the model. */
interface Log {
  readonly routed: RoutedPartition
  nextOffset: number
  term: number
  sizeBytes: number
  extentCount: number
}

/** A partition's part of a request. */
interface Append {
  readonly log: Log
  readonly terms: PartitionTerms['terms']
  readonly extents: [object: NewObject, extent: NewExtent][]
  readonly records: NewRecords[]
}

/** One shard's part of a request. */
interface Part {
  readonly objects: NewObject[]
  readonly appends: Append[]
}

class World {
  readonly #random: Random
  readonly #shard: Shard
  readonly #logs: Log[]

  constructor(seed: number, number: number) {
    this.#random = new Random(seed)
    const newId = (id: Uint8Array): void => id.set(noise(UUID_BYTES, this.#random.next()))
    const options = { shard: 0, uuid: SHARD_ID, memtableBytesMax: 2 ** 30, now: () => NOW, newId }
    const memtable = new Memtable(new SharedArrayBuffer(16 * 1024 * 1024))
    this.#shard = new Shard(options as unknown as ShardOptions, { id: 1, memtable })
    this.#logs = Array.from({ length: 300 }, (_, i) => {
      const topicId = formatUuid(noise(UUID_BYTES, i % 7))
      const routed = router.route({ topicId, partition: i % 2 === 0 ? i : 2 ** 31 - i }, '')
      return { routed, nextOffset: 0, term: -1, sizeBytes: 0, extentCount: 0 }
    }).filter(({ routed }) => routed.shard === number)
  }

  /** The write ends with its buffer, and begins at any alignment. */
  write(write: Uint8Array): { answer: string; batch: string | undefined } {
    const start = this.#random.below(16)
    const bytes = new Uint8Array(new SharedArrayBuffer(start + write.length))
    bytes.set(write, start)
    const out = new ByteWriter()
    const batch = this.#shard.write(new ByteReader(bytes, 'request', start), out)
    return { answer: toHex(out.view()), batch: batch && toHex(batch) }
  }

  /** A number of up to so many bits. All lengths are equally likely. */
  #number(bits: number): number {
    const fraction = this.#random.fraction() + this.#random.fraction() / 2 ** 32
    return Math.floor(fraction * 2 ** this.#random.below(bits + 1))
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0
  }

  newPart(): Part {
    const objects = Array.from({ length: 1 + this.#number(2) }, (): NewObject => {
      const ids = encodeWrite(WRITE_KIND.preregisterObjects, undefined, out => out.varint(1))
      const objectId = formatUuid(Buffer.from(this.write(ids).answer, 'hex'))
      const [footerPosition, sizeBytes] = [this.#number(53), this.#number(53)]
      return { objectId, footerPosition, sizeBytes, extents: [] }
    })
    const logs = shuffled(this.#logs, this.#random.next()).slice(0, 1 + this.#number(7))
    const appends = logs.map(log => this.#newAppend(log, objects))
    return { objects: objects.filter(({ extents }) => extents.length > 0), appends }
  }

  #newAppend(log: Log, objects: readonly NewObject[]): Append {
    const topicPartition = log.routed
    const startOffset = log.nextOffset + (this.#oneIn(10) ? 1 : 0)
    let baseOffset = startOffset
    const chosen = shuffled(objects, this.#random.next()).slice(0, 1 + this.#number(2))
    const extents = chosen.map((object): Append['extents'][number] => {
      const lastOffset = baseOffset + this.#number(42)
      const place = { position: this.#number(53), sizeBytes: this.#number(42) }
      const maxTimestamp = this.#number(53)
      const extent = { topicPartition, baseOffset, lastOffset, maxTimestamp, ...place }
      object.extents.splice(this.#oneIn(4) ? 0 : object.extents.length, 0, extent)
      baseOffset = lastOffset + 1
      return [object, extent]
    })
    const step = this.#oneIn(4) ? this.#number(40) - 1 : 0
    const terms = [{ term: Math.max(0, log.term + step), startOffset }]
    for (let i = 1; startOffset + i < baseOffset && this.#oneIn(4); i++) {
      terms.push({ term: terms[i - 1].term + 1 + this.#number(9), startOffset: startOffset + i })
    }
    const records = KINDS.filter(() => this.#oneIn(2)).map(kind => {
      const operations = Array.from({ length: this.#number(2) }, (_, i) => {
        const [key, value] = [Uint8Array.of(i), noise(this.#number(9), i)]
        return this.#oneIn(5)
          ? { type: 'delete' as const, key }
          : { type: 'put' as const, key, value }
      })
      return { topicPartition, kind, operations }
    })
    return { log, terms, extents, records }
  }

  /** The answer and the batch that the part must give. Changes the model. */
  expected({ objects, appends }: Part): { answer: string; batch: string } {
    const rows = new RowBatchBuilder().begin(SHARD_ID, this.#shard.sequence + 1)
    const answer = new ByteWriter()
    const objectRows = new Map(objects.map(object => [object, objectRowOf(object)]))
    for (const append of appends) {
      const { routed, nextOffset, term } = append.log
      const [first] = append.terms
      const isAligned = first.startOffset === nextOffset
      const isDropped = !isAligned || first.term < term
      const reason = isAligned ? DROP_REASON.olderTerm : DROP_REASON.misaligned
      const dropped = { tp: routed.tp, reason, nextOffset }
      if (isDropped) putDropped(answer, dropped)
      else putRows(rows, append)
      const records = recordRowsOf(append)
      for (const [object, extent] of append.extents) {
        const row = objectRows.get(object) as ObjectRow
        const hashed = new ByteWriter().raw(routed.tp).u64(extent.baseOffset)
        for (const number of numbersOf(extent)) hashed.u64(number)
        addToHash(row, hashed.view())
        if (records.count > 0) addToHash(row, records.bytes)
        row.totalDataBytes += extent.sizeBytes
        if (isDropped) {
          row.removedDataBytes += extent.sizeBytes
          row.dropped.push(dropped)
        } else row.liveExtents++
      }
    }
    for (const [{ objectId }, row] of objectRows) {
      rows.put(keys.object(uuidBytes(objectId)), encodeObject(scratch, row))
    }
    return { answer: toHex(answer.view()), batch: toHex(rows.finish()) }
  }
}

function numbersOf({ lastOffset, maxTimestamp, position, sizeBytes }: NewExtent): number[] {
  return [lastOffset, maxTimestamp, position, sizeBytes]
}

function objectRowOf({ footerPosition, sizeBytes, extents }: NewObject): ObjectRow {
  const row = newObject(OBJECT_STATE.committed, NOW, footerPosition, sizeBytes)
  addToHash(row, new ByteWriter().u64(footerPosition).u64(sizeBytes).u64(extents.length).view())
  return row
}

function addToHash(row: ObjectRow, bytes: Uint8Array): void {
  const [first, second] = [0x57415931, 0x4d41524b].map(
    (seed, i) => (row.contentHash[i] + hash32(bytes, 0, bytes.length, seed)) >>> 0,
  )
  row.contentHash = [first, second]
}

function recordRowsOf({ log, records }: Append): { bytes: Uint8Array; count: number } {
  const out = new ByteWriter()
  for (const { kind, operations } of records) {
    const prefix = keys.record(log.routed.tp, Buffer.from(kind))
    for (const one of operations) {
      putRecordRow(out, prefix, one.key as Uint8Array, one.type === 'put' ? one.value : undefined)
    }
  }
  return { bytes: out.view(), count: records.flatMap(({ operations }) => operations).length }
}

function putRows(rows: RowBatchBuilder, append: Append): void {
  const { log } = append
  const { tp } = log.routed
  const isNew = log.extentCount === 0
  for (const { term, startOffset } of append.terms) {
    if (term !== log.term) rows.put(keys.term(tp, term), encodeTerm(scratch, { startOffset }))
    log.term = term
  }
  const { bytes, count } = recordRowsOf(append)
  rows.putEncoded(bytes, count)
  for (const [{ objectId, footerPosition, sizeBytes }, extent] of append.extents) {
    log.nextOffset = extent.lastOffset + 1
    log.sizeBytes += extent.sizeBytes
    const object = { objectId: uuidBytes(objectId), footerPosition, objectSizeBytes: sizeBytes }
    const row = { ...extent, ...object, logBytes: log.sizeBytes, logExtents: ++log.extentCount }
    rows.put(keys.extent(tp, extent.baseOffset), encodeExtent(scratch, row))
  }
  if (!isNew) return
  const row = { ...log, startOffset: 0, cleaningEpoch: 0 }
  rows.put(keys.partition(tp), encodePartition(scratch, row))
}

/** The layout at the top of main/api/add-objects-request.ts. */
function putPlainly(out: ByteWriter, { objects, appends }: Part): void {
  const withRecords = appends.filter(append => recordRowsOf(append).count > 0)
  out.varint(withRecords.length)
  for (const append of withRecords) {
    const { bytes, count } = recordRowsOf(append)
    out.raw(append.log.routed.tp).varint(count).blob(bytes)
  }
  out.varint(objects.length)
  for (const { objectId, footerPosition, sizeBytes, extents } of objects) {
    out.raw(uuidBytes(objectId)).varint(footerPosition).varint(sizeBytes).varint(extents.length)
  }
  out.varint(appends.length)
  for (const { log, terms, extents } of appends) {
    out.raw(log.routed.tp).varint(terms.length)
    for (const { term, startOffset } of terms) out.varint(term).varint(startOffset)
    out.varint(extents.length)
    for (const [object, extent] of extents) {
      for (const number of [objects.indexOf(object), ...numbersOf(extent)]) out.varint(number)
    }
  }
}

function writeOf(put: (out: ByteWriter) => void): Uint8Array {
  return encodeWrite(WRITE_KIND.addObjects, undefined, put, OPTIONS)
}

test('requests, answers and batches have the bytes of the plain encoders', () => {
  const worlds = [new World(1, 0), new World(2, 1)]
  for (let round = 0; round < 150; round++) {
    const parts = worlds.map(world => world.newPart())
    const appends = parts.flatMap(part => part.appends)
    const checked = checkAddObjects(router, {
      objects: parts.flatMap(part => part.objects),
      terms: appends.map(({ log, terms }) => ({ topicPartition: log.routed, terms })),
      records: shuffled(
        appends.flatMap(append => append.records),
        round,
      ),
    })
    for (const [shard, world] of worlds.entries()) {
      const write = writeOf(out => checked.put(out, shard))
      assert.equal(toHex(write), toHex(writeOf(out => putPlainly(out, parts[shard]))))
      const expected = world.expected(parts[shard])
      assert.deepEqual(world.write(write), expected)
      // A retry is recognised by the hashes.
      assert.deepEqual(world.write(write), { answer: expected.answer, batch: undefined })
    }
  }
})

test('a request that ends early is CORRUPTION, and changes nothing', () => {
  const world = new World(3, 0)
  for (let round = 0; round < 10; round++) {
    const { objects, appends } = world.newPart()
    const part = { objects, appends: appends.slice(0, 3) }
    const write = writeOf(out => putPlainly(out, part))
    for (let length = Math.max(0, write.length - 200); length < write.length; length++) {
      assert.throws(() => world.write(write.subarray(0, length)), { code: 'CORRUPTION' })
    }
    const expected = world.expected(part)
    assert.deepEqual(world.write(write), expected)
  }
})
