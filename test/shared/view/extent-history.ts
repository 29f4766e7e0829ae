/** Writes of extents for tests of lookups: single rows, and random histories with their model. */
import assert from 'node:assert/strict'
import { ByteWriter } from '../../../src/codec/bytes.ts'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import type { LocatedExtent } from '../../../src/codec/located-extent.ts'
import { encodeExtent } from '../../../src/codec/rows.ts'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import type { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { LookupBatch, WINDOW } from '../../../src/shared/view/lookup-batch.ts'
import { extentsInMemtables } from '../../../src/shared/view/memtable-lookup.ts'
import { OpenTables } from '../../../src/shared/view/open-tables.ts'
import { Random } from '../../support/random.ts'
import { topicPartition } from '../../support/rows/row-keys.ts'

/** An extent, or without `last` a delete. Its row has the sequence of its write as `position`. */
export interface Row {
  partition: number
  base: number
  last?: number
}
export type Extent = Required<Row> & { sequence: number }
/** As extentInMemtables() answers. */
export type Answer = LocatedExtent | number

const keys = new KeyBuilder()
const out = new ByteWriter()
const FIELDS = {
  ...{ maxTimestamp: 1.7e12, sizeBytes: 1, objectId: new Uint8Array(16), footerPosition: 1 },
  ...{ objectSizeBytes: 2, logBytes: 1, logExtents: 1 },
}

/** No word of a key may look like an address (weak-memory.ts). */
const tpOf = (partition: number) => topicPartition(new Uint8Array(16), 1_000_000 + partition)
export const placeOf = (partition: number) => new ExtentsPlace(tpOf(partition))

export function write(memtable: Memtable, rows: readonly Row[], sequence: number): void {
  for (const { partition, base, last } of rows) {
    const key = keys.extent(tpOf(partition), base)
    const value = encodeExtent(out, { ...FIELDS, lastOffset: last ?? 0, position: sequence })
    const length = last === undefined ? 0 : value.length
    assert.ok(memtable.writer.insert(key, 0, key.length, sequence, length === 0, value, 0, length))
  }
}

/** The answers of a batch in one shard, as those of single lookups. */
export function lookUpBatch(
  memtables: readonly Memtable[],
  sequence: number,
  queries: readonly { place: ExtentsPlace; offset: number }[],
): Answer[] {
  assert.ok(queries.length <= WINDOW)
  const batch = new LookupBatch(queries.length)
  const found: Answer[] = []
  const used = memtables.filter(({ rowCount }) => rowCount > 0)
  batch.shards[0] = { memtables: used, tables: OpenTables.EMPTY, sequence }
  batch.answerAs(found)
  for (const [row, { place, offset }] of queries.entries()) {
    batch.set(row, 0, place, offset)
    batch.open[batch.openCount++] = row
  }
  extentsInMemtables(batch, used.length)
  const open = batch.open.subarray(0, batch.openCount)
  return queries.map(
    (_, row) => found[row] ?? (open.includes(row) ? batch.deletedAt[row] : Infinity),
  )
}

export const PARTITIONS = 6
/** The second is about to pass 2^30, the third 2^32. */
const FIRST_OFFSETS = [0, 2 ** 30 - 9000, 2 ** 32 - 9000, 2 ** 52, 5, 0]

/**
 * Appends of uneven extents, truncations, replacements, and removed logs that begin again. A seed
 * always gives the same.
 */
export class ExtentHistory {
  sequence = 0
  /** By partition. */
  readonly logs: Extent[][] = FIRST_OFFSETS.map(() => [])
  readonly #ends = [...FIRST_OFFSETS]
  readonly #random: Random

  constructor(seed: number) {
    this.#random = new Random(seed)
  }

  /** The rows of the next write. */
  next(): Row[] {
    const random = this.#random
    this.sequence++
    // The last partitions are seldom written to: their lists are short, or missing.
    const partition = random.below(random.below(50) === 0 ? PARTITIONS : PARTITIONS - 2)
    const log = this.logs[partition]
    const kind = log.length < 8 ? 2 : random.below(partition === 0 ? 100 : 12)
    if (kind === 0) return log.splice(0, 1 + random.below(7)).map(deleteOf)
    if (kind === 1 && partition > 1 && random.below(4) === 0) {
      this.#ends[partition] = FIRST_OFFSETS[partition]
      return log.splice(0).map(deleteOf)
    }
    if (kind === 1) return this.#replace(log)
    return Array.from({ length: 1 + random.below(6) }, () => {
      const base = this.#ends[partition]
      const isHuge = partition === 3 && random.below(100) === 0
      this.#ends[partition] += isHuge
        ? 2 ** 30 * (1 + random.below(4))
        : 1 + random.below(2 ** random.below(9))
      log.push({ partition, base, last: this.#ends[partition] - 1, sequence: this.sequence })
      return log[log.length - 1]
    })
  }

  /** Puts one or two extents in place of up to four. */
  #replace(log: Extent[]): Row[] {
    const random = this.#random
    const at = random.below(log.length)
    const old = log.splice(at, 1 + random.below(4))
    const whole = { ...old[0], last: old[old.length - 1].last, sequence: this.sequence }
    const cut = whole.base + random.below(Math.min(1000, whole.last - whole.base + 1))
    const parts =
      cut === whole.base
        ? [whole]
        : [
            { ...whole, last: cut - 1 },
            { ...whole, base: cut },
          ]
    log.splice(at, 0, ...parts)
    const gone = old.filter(({ base }) => !parts.some(part => part.base === base))
    return [...parts, ...gone.map(deleteOf)]
  }

  holderOf(partition: number, offset: number): Extent | undefined {
    return this.logs[partition].find(({ base, last }) => base <= offset && offset <= last)
  }
}

const deleteOf = ({ partition, base }: Extent): Row => ({ partition, base })

/** Asks as callers do, with places that it keeps, and checks the answers by the model. */
export class Asker {
  found = 0
  readonly #places = FIRST_OFFSETS.map((_, partition) => placeOf(partition))
  /** Where each partition's consumer reads on. */
  readonly #positions = [...FIRST_OFFSETS]
  readonly #history: ExtentHistory
  readonly #random: Random

  constructor(history: ExtentHistory, seed: number) {
    this.#history = history
    this.#random = new Random(seed)
  }

  query(): { partition: number; place: ExtentsPlace; offset: number } {
    const random = this.#random
    const partition = random.below(PARTITIONS)
    const log = this.#history.logs[partition]
    const position = this.#positions[partition]
    const { base = 0, last = 0 } = log[random.below(log.length || 1)] ?? {}
    const end = log.at(-1)?.last ?? 0
    const offsets = [
      ...[position, position, position - 1, position + 2 ** 30, position - 2 ** 30],
      ...[base, last, Math.floor((base + last) / 2), end + 1, end + 2 - random.below(300)],
      (log[0]?.base ?? 0) - random.below(50),
    ]
    const offset = Math.max(0, offsets[random.below(offsets.length)])
    return { partition, place: this.#places[partition], offset }
  }

  check({ partition, offset }: { partition: number; offset: number }, answer: Answer): void {
    const holder = this.#history.holderOf(partition, offset)
    const where = `offset ${offset} of partition ${partition} at ${this.#history.sequence}`
    if (typeof answer === 'number') {
      assert.ok(holder === undefined || holder.base <= answer, `${where} is missed`)
      return
    }
    const { baseOffset: base, lastOffset: last, position: sequence } = answer
    assert.deepEqual({ partition, base, last, sequence }, holder, where)
    this.#positions[partition] = last + 1
    this.found++
  }
}
