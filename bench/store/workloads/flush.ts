/**
 * Rows on their way: from the log into memtables when a store is opened again, and from memtables
 * into tables. close() flushes nothing, so opening brings all rows back from the log, as after a
 * crash. Each round has a copy of the store.
 */

import { cp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Metastore, MetastoreOptions } from '../../../src/index.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import type { Case } from '../../harness/measure.ts'
import { msOf } from '../../harness/statistics.ts'
import type { BenchContext } from '../context.ts'
import { BATCH_ROWS, Records } from '../support/records.ts'
import { ROW_BYTES } from '../support/rows.ts'
import { openStore } from '../support/stores.ts'
import { buildBench } from './build-tables.ts'

const LOAD_IN_FLIGHT = 8

export async function runFlush(context: BenchContext): Promise<void> {
  const batches = Math.ceil(context.rows / BATCH_ROWS)
  const [filled, folder] = ['filled', 'round'].map(name => join(context.directory, name))
  await fill(filled, batches)

  let store: Metastore
  const open = async (options: Partial<MetastoreOptions> = {}): Promise<void> => {
    store = await openStore(folder, options)
  }
  const copy = (): Promise<void> => cp(filled, folder, { recursive: true })
  /** Times a stage; afterwards the rows must be there. */
  const caseOf = (workload: string, variant: string, stage: () => Promise<unknown>): Case => ({
    ...{ workload, variant, unit: 'rows', operationBytes: ROW_BYTES, prepare: copy },
    async run(answers) {
      const elapsedMs = await msOf(stage)
      await new Records(store).checkBatches(batches, answers)
      return { operations: batches * BATCH_ROWS, elapsedMs }
    },
    finish: () => store.close().then(() => rm(folder, { recursive: true })),
  })
  const flushCase = (threads: string, options: Partial<MetastoreOptions>): Case => ({
    ...caseOf('flush', `8 shards into a directory, ${threads}`, () => store.flush()),
    prepare: () => copy().then(() => open(options)),
  })

  if (context.wants('recover')) {
    await context.measure(caseOf('recover', 'open with all rows in the log', open))
  }
  if (!context.wants('flush')) return
  await buildBench(context, batches * BATCH_ROWS)
  await context.measure(
    flushCase('one I/O thread', { ioThreads: { min: 1, max: 1 } }),
    flushCase('two I/O threads', {}),
  )
}

async function fill(folder: string, batches: number): Promise<void> {
  await using store = await openStore(folder, { durability: 'os' })
  const records = new Records(store)
  await callInFlight(batches, LOAD_IN_FLIGHT, i => records.putBatch(i))
}
