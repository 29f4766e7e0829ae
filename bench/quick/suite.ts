/** The suite `quick`: a few cases of `store` and `broker`, which need nothing but Node. */
import { suite as broker } from '../../broker/bench/suite.ts'
import { defaultsOf } from '../harness/flags.ts'
import type { Case } from '../harness/measure.ts'
import { defineSuite, endsLike, HUGE_PAGES, type Run } from '../harness/suite.ts'
import { INSTALL_PEERS, isInstalled } from '../store/peers/peers.ts'
import { suite as store } from '../store/suite.ts'

/** By workload: its cases, as --cases names them. */
const CASES: Readonly<Record<string, readonly string[]>> = {
  'lookup-memtable': ['findByOffsetSync', 'one caller', 'findByOffsetsInto*64', 'getRange*'],
  get: ['records: getSync*', 'getBinaryFast*'],
  commit: [1, 256].flatMap(calls => [`${calls} in flight, fsync`, `${calls} in flight, durable*`]),
  failover: [''],
  produce: ['1 KiB, 16 partitions, directory'],
  start: ['Broker.start()*'],
}
const TITLES = { ...broker.workloads, ...store.workloads }
const ROWS = 100_000
const peers = ['lmdb'].filter(isInstalled)

export const suite = defineSuite({
  workloads: Object.fromEntries(Object.keys(CASES).map(name => [name, TITLES[name]])),
  rounds: 3,
  env: HUGE_PAGES,
  flags: {},
  notes: `It downloads nothing, and needs about 1 GB in --directory.
It compares with lmdb if \`${INSTALL_PEERS}\` has installed that.`,
  closing: `All answers were right. To go on:
  ${INSTALL_PEERS.padEnd(44)}installs lmdb, RocksDB, LevelDB and SQLite as peers
  npm run bench -- store --only get,commit    more cases and rows, beside these peers
  npm run bench -- broker --only produce      the broker, beside Apache Kafka if that is installed
  npm run bench -- --help                     all suites
docs/run/benchmarks.md has figures to compare with.`,

  async run(run, flags) {
    const isChosen = ({ workload, variant }: Case): boolean =>
      CASES[workload].some(ending => endsLike(variant, ending))
    const part: Run = {
      ...run,
      // The targets are for the sizes of the full suites.
      measure: (...cases) =>
        run.measure(...cases.filter(isChosen).map(one => ({ ...one, targets: undefined }))),
    }
    const ofStore = { ...defaultsOf(store.flags, flags.small), ...flags, peers }
    await store.run(part, { ...ofStore, rows: Math.min(ROWS, ofStore.rows) })
    await broker.run(part, { ...defaultsOf(broker.flags, false), ...flags, own: true, alone: true })
  },
})
