/**
 * The suite `cluster`: the same lookups in memtables on a single node, on the leader of three
 * replicas and on a follower. Each node is a process. Rates are per second of CPU time of all
 * nodes, because they share this machine's cores.
 */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { AGAINST_FLAG } from '../harness/against.ts'
import { integer } from '../harness/flags.ts'
import type { Case } from '../harness/measure.ts'
import { getU32be } from '../harness/measured-store.ts'
import { Random } from '../harness/random.ts'
import { defineSuite, type Run } from '../harness/suite.ts'
import { cpuRound } from '../scale/cpu-round.ts'
import type { KeyValueStore } from '../store/peers/key-value-store.ts'
import { INSTALL_PEERS, LMDB, loadPeers } from '../store/peers/peers.ts'
import { loadRows } from '../store/support/loaded-stores.ts'
import { Rows } from '../store/support/rows.ts'
import { mixCases } from './mix.ts'
import { PARTITIONS } from './node-lookups.ts'
import { Places, type Row } from './places.ts'

const LONE: Row = { callers: 1 }
const MANY: Row = { callers: 64 }
const BATCHES: Row = { callers: 1, isBatch: true }
/** As small as an extent's. */
const PEER_ROW = { keyBytes: 29, valueBytes: 60 }
/** A trial of the mix starts new processes, so it lasts as long as so many rounds. */
const ROUNDS_A_TRIAL = 10

/** By workload and name. An attached thread stays, so its rows are the last. */
const ROWS: Record<string, Record<string, Row>> = {
  linearizable: { '1 caller': LONE, '64 callers': MANY, 'batches of 64': BATCHES },
  options: {
    '64 callers, timeoutMs': { ...MANY, option: 'timeoutMs' },
    '64 callers, signal': { ...MANY, option: 'signal' },
  },
  weaker: {
    '64 callers, consistency leader': { ...MANY, option: 'leader' },
    '64 callers, consistency stale': { ...MANY, option: 'stale' },
    'batches of 64, consistency stale': { ...BATCHES, option: 'stale' },
  },
  leases: {
    '1 caller, readLeases': { ...LONE, readLeases: true },
    '64 callers, readLeases': { ...MANY, readLeases: true },
  },
  'beside-commits': {
    '64 callers': { ...MANY, hasCommits: true },
    '64 callers, readLeases': { ...MANY, hasCommits: true, readLeases: true },
  },
  attached: {
    '64 callers': { ...MANY, isAttached: true },
    '64 callers, readLeases': { ...MANY, isAttached: true, readLeases: true },
  },
}

export const suite = defineSuite({
  workloads: {
    linearizable: 'Lookups with the default consistency',
    options: 'Linearizable lookups with a deadline or a signal',
    weaker: 'Lookups with a weaker consistency',
    leases: 'Linearizable lookups with read leases',
    'beside-commits': 'Linearizable lookups, with a commit after every 100',
    attached: 'Linearizable lookups on an attached thread',
    mix: 'The default mix of waymark bench',
  },
  rounds: 5,
  flags: {
    rows: integer(`extents of ${PARTITIONS} partitions`, [1000, 300_000], 32_000, 1280),
    roundMs: integer("the calling node's CPU time in a round", [10, 5000], 400, 10),
    against: AGAINST_FLAG,
  },
  notes: `\`${INSTALL_PEERS}\` installs lmdb.`,
  closing: 'Rates are per second of CPU time of all nodes.',

  async run(run, { rows: count, roundMs }) {
    const extentsPerPartition = Math.ceil(count / PARTITIONS)
    await using places = new Places(run, { extentsPerPartition, cpuMs: roundMs })
    const [peer] = loadPeers(run, [LMDB], 'one worker, no tail')
    const folder = join(run.directory, LMDB)
    await mkdir(folder)
    const lmdb = await peer?.open(folder)
    for (const workload of Object.keys(ROWS).filter(run.wants)) {
      for (const [name, row] of Object.entries(ROWS[workload])) {
        const beside = lmdb && row === LONE ? await lmdbCases(run, workload, lmdb, count) : []
        await run.measure(...places.casesOf(workload, name, row), ...beside)
      }
    }
    await lmdb?.close()
    if (run.wants('mix')) await run.measure(...mixCases(run, count, ROUNDS_A_TRIAL * roundMs))
  },
})

async function lmdbCases(
  { isSmall }: Run,
  workload: string,
  store: KeyValueStore,
  count: number,
): Promise<Case[]> {
  const [rows, random] = [new Rows(count, PEER_ROW), new Random(1)]
  await loadRows(store, rows, 'partition')
  const asked = Array.from({ length: isSmall ? 400 : 100_000 }, () => random.below(count))
  const keys = asked.map(row => rows.keyBefore(row, 1))
  return store.seeks().map(seek => ({
    workload,
    store: LMDB,
    variant: seek.variant,
    unit: 'lookups',
    run: answers =>
      cpuRound(keys.length, async () => {
        for (let i = 0; i < keys.length; i++) {
          const value = 'now' in seek ? seek.now(keys[i]) : await seek.later(keys[i])
          answers.expect(value === undefined ? -1 : getU32be(value, 0), asked[i])
        }
      }),
  }))
}
