/** Sorts more rows than fit into memory, by way of temporary tables. */
import { randomUUID } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { viewOf } from '../../../codec/bytes.ts'
import type { TableNaming } from '../../../shared/bucket/io-tasks.ts'
import { unusableTemporaryFolder } from '../../../shared/files/temporary-directory.ts'
import { type FinishedTable, TableOutput } from '../../../shared/tables/table-output.ts'
import {
  liveRows,
  localFile,
  type Row,
  type Rows,
  type StoredFile,
  sortedRows,
  tableRows,
} from '../../bootstrap/stored-rows.ts'

/** An estimate of the heap that a row takes besides its key and value. */
export const ROW_OVERHEAD_BYTES = 500
const EXPECTED_TABLE_BYTES = 1024 * 1024

export interface SortRoom {
  /** For the temporary tables. Its owner removes them. */
  readonly directory: string
  /** For the rows that wait to be sorted. */
  readonly memoryBytes: number
}

export class RowSorter {
  readonly #directory: string
  readonly #id = randomUUID()
  readonly #waiting: Row[] = []
  readonly #runs: StoredFile[] = []

  constructor(directory: string) {
    this.#directory = directory
  }

  add(row: Row): void {
    this.#waiting.push(row)
  }

  /** Moves the waiting rows into a temporary table. */
  async spill(): Promise<void> {
    const naming = { shard: this.#id, epoch: 0, compression: 'lz4' } as const
    await writeTables(sortedRows(this.#waiting.splice(0)), naming, undefined, async ({ bytes }) => {
      const path = join(this.#directory, `${this.#id}-${this.#runs.length}.sst`)
      await writeFile(path, bytes).catch(error => {
        throw unusableTemporaryFolder(error)
      })
      this.#runs.push(await localFile(path))
    })
  }

  /** The spilled rows by key. Of those with the same key, the greatest sequence counts. */
  rows(): AsyncGenerator<Row> {
    return liveRows(this.#runs.map(run => tableRows(run)))
  }
}

/** Makes tables of level 1. @param sequence replaces the sequences of the rows */
export async function writeTables(
  rows: Rows,
  naming: Pick<TableNaming, 'shard' | 'epoch' | 'compression' | 'tableVersion'>,
  sequence: number | undefined,
  store: (table: FinishedTable) => Promise<void>,
): Promise<void> {
  const ids = { firstTableId: 1, lastTableId: Number.MAX_SAFE_INTEGER }
  const output = new TableOutput({ ...naming, ...ids }, 1, EXPECTED_TABLE_BYTES)
  for await (const row of rows) {
    // A dump has no deletes.
    const [key, value] = [row.key, row.value as Uint8Array]
    output.add(
      viewOf(key),
      key.length,
      sequence ?? row.sequence,
      false,
      viewOf(value),
      0,
      value.length,
    )
    if (output.isFull) await output.finish(store)
  }
  await output.finish(store)
}
