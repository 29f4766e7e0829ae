/**
 * Rows in the order in which stores are to take them, a batch at a time. Within the clock a batch
 * costs two copies into memory that was used before, and no new objects.
 */
import { KEY_BYTES, type Row, type Rows } from './rows.ts'
import { VALUE_BYTES } from './values.ts'

interface Batch {
  keys: Buffer
  values: Buffer
  /** Views on both. */
  rows: Row[]
}

export class Batches {
  readonly count: number
  readonly #rowsEach: number
  readonly #keys: Buffer
  readonly #values: Buffer
  readonly #free: Batch[] = []

  /** @param order numbers of rows; as many as whole batches have */
  constructor(rows: Rows, order: Uint32Array, rowsEach: number) {
    this.count = order.length / rowsEach
    this.#rowsEach = rowsEach
    this.#keys = Buffer.concat(Array.from(order, row => rows.key(row)))
    this.#values = Buffer.concat(Array.from(order, row => rows.value(row)))
  }

  /** Gives `put` the i-th batch, which is good until it has resolved. */
  async give(i: number, put: (rows: Row[]) => Promise<void> | void): Promise<void> {
    const batch = this.#free.pop() ?? newBatch(this.#rowsEach)
    const { keys, values, rows } = batch
    keys.set(this.#keys.subarray(i * keys.length, (i + 1) * keys.length))
    values.set(this.#values.subarray(i * values.length, (i + 1) * values.length))
    await put(rows)
    this.#free.push(batch)
  }
}

function newBatch(count: number): Batch {
  const keys = Buffer.alloc(count * KEY_BYTES)
  const values = Buffer.alloc(count * VALUE_BYTES)
  const rows = Array.from({ length: count }, (_, i): Row => {
    const key = keys.subarray(i * KEY_BYTES, (i + 1) * KEY_BYTES)
    return { type: 'put', key, value: values.subarray(i * VALUE_BYTES, (i + 1) * VALUE_BYTES) }
  })
  return { keys, values, rows }
}
