/**
 * Reads and changes the rows of transactional ids. Each write compares the row, so any broker may
 * make it, and one that is no coordinator any more does no harm.
 *
 * Invariants
 *  1. The outcome of a change rests on a row that was current after its call. The row may come
 *     from this broker's replica, which can lag: either the write's comparison confirms it, or a
 *     linearizable read does. That also holds for an error.
 *  2. The row `due/` is written together with the row `id/`: each unfinished transaction has it.
 *  3. The work on a large row pauses between its read and its write. The write compares the row
 *     all the same, and the changes of one id keep their order.
 */

import { type Metastore, MetastoreError, type RecordBatchOperation } from 'waymark'
import { inTurns, SLICE_ITEMS, type Walk } from '../base/in-slices.ts'
import { TURNS } from '../base/turns.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { type ReadRow, type Rows, unfenced } from '../topics/writes.ts'
import { deadlineOf, isUnfinished } from './changes.ts'
import { readOptionsOf, refuse, writeOptionsOf } from './parts.ts'
import {
  DUE_KEY,
  dueRow,
  ID_KEY,
  shardOfTransaction,
  type TransactionRow,
  transactionRow,
  transactionRowsOf,
} from './rows.ts'

const ID_BYTES_MAX = 1024
/** A change costs an item of a walk for so many bytes of its row. */
const ITEM_BYTES = 128

/** undefined: there is no row. */
type Row = TransactionRow | undefined

interface Waiting {
  readonly change: (row: Row) => Row
  readonly resolve: (row: Row) => void
  readonly reject: (error: unknown) => void
}

export class Ledger {
  readonly #store: Metastore
  /** By transactional id, while its row is being read or written: the changes that come next. */
  readonly #waiting = new Map<string, Waiting[]>()

  constructor(store: Metastore) {
    this.#store = store
  }

  read(transactionalId: string): Promise<Row> {
    return this.change(transactionalId, row => row)
  }

  /** The row in this broker's replica, which may lag. undefined: it is not at hand. */
  async peek(transactionalId: string): Promise<Row> {
    const value = localRead(this.#rowsOf(transactionalId), ID_KEY + transactionalId)?.value
    return value && (await inTurns(transactionRow.decoding(value)))
  }

  /**
   * Changes that wait for one row share a read and a write: a request may add many partitions.
   * @param change may get an outdated row first, and is then called again
   * @returns its result, when that is stored
   * @throws its error; KafkaError COORDINATOR_NOT_AVAILABLE, INVALID_REQUEST
   */
  change<T extends Row>(transactionalId: string, change: (row: Row) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      checkId(transactionalId)
      const waiting = { change, resolve: resolve as Waiting['resolve'], reject }
      const line = this.#waiting.get(transactionalId)
      if (line === undefined) void this.#work(transactionalId, [waiting])
      else line.push(waiting)
    })
  }

  /** Never rejects. */
  async #work(id: string, line: Waiting[]): Promise<void> {
    this.#waiting.set(id, line)
    while (line.length > 0) {
      const taken = line.splice(0)
      try {
        const answers = await this.#apply(id, taken).catch(refuse)
        for (const [i, answer] of answers.entries()) {
          // The callers go on in microtasks, whose time no clock can tell here.
          if (i > 0 && i % SLICE_ITEMS === 0) await TURNS.later()
          answer()
        }
      } catch (error) {
        for (const { reject } of taken) reject(error)
      }
    }
    this.#waiting.delete(id)
  }

  /** @returns the functions that give each change its outcome */
  async #apply(id: string, taken: readonly Waiting[]): Promise<(() => void)[]> {
    const [rows, key] = [this.#rowsOf(id), ID_KEY + id]
    const confirmedRead = async (): Promise<ReadRow> => {
      const { timeoutMs } = readOptionsOf(this.#store)
      return { key, value: await rows.get(key, { timeoutMs }) }
    }
    const unconfirmed = localRead(rows, key)
    for (let read = unconfirmed ?? (await confirmedRead()); ; ) {
      const { writes, answers } = await inTurns(changing(id, read.value, taken))
      if (!writes && read !== unconfirmed) return answers
      const options = writeOptionsOf(this.#store)
      if (writes && (await unfenced.compareAndWrite(rows, [read], writes, options))) return answers
      const current = await confirmedRead()
      if (!writes && isUnchanged(read, current)) return answers
      read = current
    }
  }

  #rowsOf(id: string): Rows {
    return transactionRowsOf(this.#store, shardOfTransaction(this.#store, id))
  }
}

/** undefined: this broker has no replica of the shard, or only the bucket has the row. */
function localRead(rows: Rows, key: string): ReadRow | undefined {
  try {
    return { key, value: rows.getSync(key) }
  } catch (error) {
    if (error instanceof MetastoreError) return undefined
    throw error
  }
}

function isUnchanged({ value: before }: ReadRow, { value: now }: ReadRow): boolean {
  return before && now ? Buffer.compare(before, now) === 0 : before === now
}

/** @returns no writes if the row stays as it is */
function* changing(
  id: string,
  value: Uint8Array | undefined,
  taken: readonly Waiting[],
): Walk<{ writes?: RecordBatchOperation[]; answers: (() => void)[] }> {
  const before = value && (yield* transactionRow.decoding(value))
  let row = before
  const answers: (() => void)[] = []
  for (const { change, resolve, reject } of taken) {
    try {
      const next = change(row)
      row = next
      answers.push(() => resolve(next))
    } catch (error) {
      answers.push(() => reject(error))
    }
    yield 1 + (row?.topics.length ?? 0) + (value?.length ?? 0) / ITEM_BYTES
  }
  if (row === before) return { answers }
  return { writes: writesOf(id, row, row && (yield* transactionRow.encoding(row))), answers }
}

/** The operations that store a row and its deadline, or delete both. */
export function writesOf(id: string, row: Row, encoded?: Uint8Array): RecordBatchOperation[] {
  const [key, dueKey] = [ID_KEY + id, DUE_KEY + id]
  const noDeadline = { type: 'delete', key: dueKey } as const
  if (row === undefined) return [{ type: 'delete', key }, noDeadline]
  const put = { type: 'put', key, value: encoded ?? transactionRow.encode(row) } as const
  if (!isUnfinished(row)) return [put, noDeadline]
  const value = dueRow.encode({
    startedAt: row.startedAt,
    deadline: deadlineOf(row),
    ageMs: undefined,
  })
  return [put, { type: 'put', key: dueKey, value }]
}

/** @throws KafkaError INVALID_REQUEST */
export function checkId(transactionalId: string): void {
  if (transactionalId !== '' && Buffer.byteLength(transactionalId) <= ID_BYTES_MAX) return
  throw new KafkaError(ERROR.INVALID_REQUEST, `a transactional id has 1 to ${ID_BYTES_MAX} bytes`)
}
