/**
 * The suite `lookups`: the lookups of the suite `store` under conditions that favour lmdb. Its rows
 * are as small as an extent's, and are loaded in key order, so its pages are full. The process has
 * no huge pages, and the store has one worker and ships no tail.
 */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { AGAINST_FLAG } from '../harness/against.ts'
import { tellUncounted } from '../harness/counts.ts'
import { integer } from '../harness/flags.ts'
import { defineSuite } from '../harness/suite.ts'
import type { KeyValueStore } from '../store/peers/key-value-store.ts'
import { INSTALL_PEERS, loadPeers } from '../store/peers/peers.ts'
import { KeyValueReads } from '../store/support/key-value-reads.ts'
import { loadRows } from '../store/support/loaded-stores.ts'
import { LookupExtents } from '../store/support/lookup-extents.ts'
import { Rows } from '../store/support/rows.ts'

const ROW = { keyBytes: 29, valueBytes: 60 }
const OPTIONS = { durability: 'os', workers: 1, tailIntervalMs: null } as const
const WORKLOADS = {
  memtables: 'Look up an offset in memory',
  tables: 'Look up an offset in tables',
}

export const suite = defineSuite({
  workloads: WORKLOADS,
  rounds: 5,
  flags: {
    rows: integer('extents of 1000 partitions', [1000, 20_000_000], 300_000, 2000),
    against: AGAINST_FLAG,
  },
  notes: `\`${INSTALL_PEERS}\` installs lmdb.`,

  async run(run, flags) {
    tellUncounted(run)
    const rows = new Rows(flags.rows, ROW)
    const peers: { name: string; store: KeyValueStore }[] = []
    for (const { name, open } of loadPeers(run, ['lmdb'], 'one worker, no tail')) {
      const folder = join(run.directory, name)
      await mkdir(folder)
      const store = await open(folder)
      await loadRows(store, rows, 'partition')
      peers.push({ name, store })
    }
    const reads = new KeyValueReads(run, rows, { entries: () => peers })
    const context = { ...run, rows: flags.rows }
    await using extents = await LookupExtents.open(join(run.directory, 'own'), context, OPTIONS)
    for (const workload of Object.keys(WORKLOADS).filter(run.wants)) {
      if (workload === 'tables') await extents.settle()
      await run.measure(...extents.cases(run, workload), ...reads.seeks(workload))
      await run.measure(...extents.consumerCases(run, workload))
    }
    for (const { store } of peers) await store.close()
  },
})
