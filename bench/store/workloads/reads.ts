/**
 * Reads of all stores, one caller: first as they are after loading, with the rows in memtables
 * where a store has such, then settled: everything in tables.
 */

import { join } from 'node:path'
import type { Case } from '../../harness/measure.ts'
import type { Target } from '../../harness/targets.ts'
import type { BenchContext } from '../context.ts'
import { KeyValueReads } from '../support/key-value-reads.ts'
import { LoadedStores } from '../support/loaded-stores.ts'
import { LookupExtents } from '../support/lookup-extents.ts'
import { Rows } from '../support/rows.ts'

/** Workloads that read from tables. */
const SETTLED = ['lookup-table', 'get', 'miss', 'scan10', 'scan100'] as const

/** By workload and variant. */
const TARGETS: Readonly<Record<string, Target>> = {
  'lookup-memtable findByOffsetSync': { beside: 'lmdb', must: 3.8, aim: 5 },
  'lookup-memtable findByOffset, one caller': { beside: 'lmdb', must: 2.7, aim: 4 },
  'lookup-memtable findByOffsetsInto, batches of 64': { beside: 'lmdb', must: 6.5, aim: 10 },
  'lookup-table findByOffsetSync': { beside: 'lmdb', must: 3, aim: 4 },
  'lookup-table findByOffset, one caller': { beside: 'lmdb', must: 2.2, aim: 3 },
  'lookup-table findByOffsetsInto, batches of 64': { beside: 'lmdb', must: 4.5, aim: 8 },
  'lookup-table level: seek, next of one iterator': { beside: 'lmdb', must: 1, aim: 1.3 },
  'get records: getSync, settled': { beside: 'lmdb', must: 1, aim: 1.5 },
}

function withTarget(case_: Case): Case {
  const target = TARGETS[`${case_.workload} ${case_.variant}`]
  return { ...case_, targets: target && [target] }
}

export async function runReads(context: BenchContext): Promise<void> {
  const rows = new Rows(context.rows)
  const wantsLookups = context.wants('lookup-memtable') || context.wants('lookup-table')
  await using stores = await LoadedStores.open(context, rows)
  await using extents = wantsLookups
    ? await LookupExtents.open(join(context.directory, 'lookups'), context)
    : undefined
  const reads = new KeyValueReads(context, rows, stores)
  const run = async (state: string, lookup: 'lookup-memtable' | 'lookup-table'): Promise<void> => {
    if (extents !== undefined && context.wants(lookup)) {
      const cases = [...extents.cases(context, lookup), ...reads.seeks(lookup)]
      await context.measure(...cases.map(withTarget))
      await context.measure(...extents.consumerCases(context, lookup))
    }
    if (context.wants('get')) await context.measure(...reads.gets(state).map(withTarget))
    if (context.wants('miss')) await context.measure(...reads.misses(state))
    if (context.wants('scan10')) await context.measure(...reads.scans(state, 'scan10', 10))
    if (context.wants('scan100')) await context.measure(...reads.scans(state, 'scan100', 100))
  }
  await run('as loaded', 'lookup-memtable')
  const wantsTables = SETTLED.some(workload => context.wants(workload))
  if (!wantsTables) return
  await stores.settle()
  await extents?.settle()
  await run('settled', 'lookup-table')
}
