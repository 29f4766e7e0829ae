/** Turns the changes of logs into the rows that the state machine would write for them. */
import assert from 'node:assert/strict'
import { ByteWriter } from '../../../src/codec/bytes.ts'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { encodeExtent, encodePartition } from '../../../src/codec/rows.ts'
import { formatUuid, uuidBytes } from '../../../src/codec/uuid.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import type { Dice } from '../../support/dice.ts'
import {
  appended,
  EMPTY_LOG,
  type Log,
  replaced,
  sizeOf,
  truncated,
} from '../../support/model/log-history.ts'
import { topicPartition } from '../../support/rows/row-keys.ts'
import type { Version } from '../../support/rows/versions.ts'

const keys = new KeyBuilder()
const out = new ByteWriter()
const NO_VALUE = new Uint8Array(0)

export function tpOf(partition: number): Uint8Array {
  return topicPartition(new Uint8Array(16).fill(7), partition)
}

/** An undefined log is that of an unknown partition. */
export function rowsOf(
  partition: number,
  before: Log | undefined,
  after: Log | undefined,
  sequence: number,
): Version[] {
  const tp = tpOf(partition)
  const rows: Version[] = []
  const write = (key: Uint8Array, value: Uint8Array = NO_VALUE): void => {
    rows.push({ key: key.slice(), sequence, isDelete: value === NO_VALUE, value: value.slice() })
  }
  const extents = after?.extents ?? []
  const old = new Set(before?.extents)
  const bases = new Set(extents.map(({ baseOffset }) => baseOffset))
  for (const { baseOffset } of old) if (!bases.has(baseOffset)) write(keys.extent(tp, baseOffset))
  let logBytes = 0
  for (const [i, extent] of extents.entries()) {
    logBytes += extent.sizeBytes
    if (old.has(extent)) continue
    const row = { ...extent, objectId: uuidBytes(extent.objectId), logBytes, logExtents: i + 1 }
    write(keys.extent(tp, extent.baseOffset), encodeExtent(out, row))
  }
  if (after === undefined) write(keys.partition(tp))
  else if (before === undefined || before.nextOffset === after.nextOffset) {
    const row = { cleaningEpoch: 0, sizeBytes: sizeOf(extents), extentCount: extents.length }
    write(keys.partition(tp), encodePartition(out, { ...after, ...row }))
  }
  return rows
}

/** @param versions in the order of their sequences */
export function memtableOf(versions: readonly Version[]): Memtable {
  const memtable = new Memtable(new SharedArrayBuffer(65_536 + 256 * versions.length))
  insertAll(memtable, versions)
  return memtable
}

export function insertAll(memtable: Memtable, versions: readonly Version[]): void {
  for (const { key, sequence, isDelete, value } of versions) {
    assert.ok(
      memtable.writer.insert(key, 0, key.length, sequence, isDelete, value, 0, value.length),
    )
  }
}

export function idsOf(dice: Dice, count: number): string[] {
  const id = () => formatUuid(Uint8Array.from({ length: 16 }, () => dice.below(256)))
  return Array.from({ length: count }, id)
}

/** The log after a random write. Undefined: the partition is removed. */
export function nextLog(log: Log | undefined, dice: Dice): Log | undefined {
  const kind = log === undefined || log.extents.length < 2 ? 100 : dice.below(100)
  if (log === undefined || kind >= 50) {
    return appended(log ?? EMPTY_LOG, dice, idsOf(dice, dice.pick([1, 3, 10, 70])))
  }
  if (kind < 3) return undefined
  return kind < 18 ? truncated(log, dice) : replaced(log, dice, idsOf(dice, 2))
}
