/** All key-value stores, open, with the same rows in them. */

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { WAYMARK } from '../../harness/measure.ts'
import type { BenchContext } from '../context.ts'
import type { Contender, KeyValueStore } from '../peers/key-value-store.ts'
import { openWaymarkLevel } from '../peers/waymark-level-store.ts'
import { openWaymarkPartition } from '../peers/waymark-partition-store.ts'
import { BATCH_ROWS } from './records.ts'
import type { RowOrder, Rows } from './rows.ts'

interface OpenStore {
  contender: Pick<Contender, 'name' | 'open'>
  directory: string
  store: KeyValueStore
}

export class LoadedStores implements AsyncDisposable {
  readonly #stores: OpenStore[] = []

  /** Opens them in folders of their own, and loads the rows in random order. */
  static async open(context: BenchContext, rows: Rows): Promise<LoadedStores> {
    const stores = new LoadedStores()
    const own = [openWaymarkPartition, openWaymarkLevel].map(open => ({ name: WAYMARK, open }))
    for (const [at, contender] of [...own, ...context.peers].entries()) {
      const directory = join(context.directory, `store-${at}`)
      await mkdir(directory)
      const store = await contender.open(directory)
      stores.#stores.push({ contender, directory, store })
      await loadRows(store, rows, 'random')
    }
    return stores
  }

  entries(): { name: string; store: KeyValueStore }[] {
    return this.#stores.map(({ contender: { name }, store }) => ({ name, store }))
  }

  /** Settles all of them and opens them again. */
  async settle(): Promise<void> {
    for (const one of this.#stores) {
      await one.store.settle()
      await one.store.close()
      one.store = await one.contender.open(one.directory)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { store } of this.#stores) await store.close()
  }
}

export async function loadRows(store: KeyValueStore, rows: Rows, kind: RowOrder): Promise<void> {
  const order = rows.order(kind)
  for (let from = 0; from < order.length; from += BATCH_ROWS) {
    await store.putBatch(Array.from(order.subarray(from, from + BATCH_ROWS), row => rows.row(row)))
  }
}
