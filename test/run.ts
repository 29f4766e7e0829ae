/**
 * `npm test`: runs the test files but for the SLOW ones, two at a time; `npm run test:all` runs
 * these too. The longest come first, so that no processor is idle at the end. `npm test -- FILE...`
 * runs the compiled files given, which may take as long as they like.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { run } from 'node:test'
import { spec } from 'node:test/reporters'
import { parseArgs } from 'node:util'

/** Folders and files: simulations of whole nodes, whole programs, long loads and long waits. */
const SLOW = [
  ...['programs/', 'simulation/nodes/', 'main/cli/node-commands', 'main/cli/offline-commands'],
  ...['main/cli/tuning/', 'releases/rolling-upgrade', 'releases/migration'],
  ...['releases/releases', '../broker/test/held-memory'],
  ...['releases/commands', '../broker/test/bench', '../broker/test/clients/crashes'],
  ...['store/metastore-property', 'store/threads/histories', 'store/threads/terminations'],
  ...['store/cluster/closing', 'store/cluster/failover', 'store/cluster/order'],
  ...['store/cluster/slow-', 'store/threads/stalls', '../broker/test/ending'],
  ...['../broker/test/acls/every-api', '../broker/test/acls/requests'],
  '../broker/test/chaos/',
  '../broker/test/fast/',
  ...['../broker/test/transactions/failures', '../broker/test/transactions/restore'],
  '../broker/test/cluster/failures',
  '../broker/test/groups/consumer/failures',
  ...['../broker/test/restore/restore', '../broker/test/restore/start'],
  '../broker/test/markers/model',
  ...['../broker/test/logins/strangers', '../broker/test/logins/cluster'],
  '../broker/test/clients/logins',
  '../broker/test/memory-limit',
  '../broker/test/moments/',
  ...['../broker/test/page/browser', '../broker/test/page/figures'],
  '../broker/test/soak/soak',
  '../broker/test/clients/peers/',
  '../broker/test/programs/',
  '../broker/test/replica/process',
  '../broker/test/testing/limits',
  ...['../broker/test/wide/clients', '../broker/test/wide/logs', '../broker/test/metrics/series'],
  ...['../broker/test/compaction/failures', '../broker/test/compaction/random-logs'],
  '../broker/test/kafka/differential',
].map(pathOf)
const LONGEST = [
  ...['programs/bench.', 'simulation/nodes/', 'programs/examples/', 'store/tail-shipping'],
  ...['store/metastore-property', 'workers/lsm/lsm-property', 'store/cluster/', 'store/recovery/'],
].map(pathOf)
const CONCURRENCY = 2
const TIMEOUT_MS = 1_200_000

/** Of the metastore and of the broker. */
const FOLDERS = [import.meta.dirname, join(import.meta.dirname, '../broker/test')]

function pathOf(name: string): string {
  return join(import.meta.dirname, name)
}

function testFiles(isAll: boolean): string[] {
  const files = FOLDERS.flatMap(folder => {
    const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    return names.filter(name => name.endsWith('.test.js')).map(name => join(folder, name))
  })
  const among = (starts: string[]): string[] =>
    starts.flatMap(start => files.filter(file => file.startsWith(start)))
  const slow = among(SLOW)
  const all = [...new Set([...among(LONGEST), ...slow, ...files.sort()])]
  if (isAll) return all
  console.log(`Leaves out ${slow.length} slow files; npm run test:all runs them too.`)
  return all.filter(file => !slow.includes(file))
}

// glibc fills smaller blocks with zeros itself, up to 32 MiB after a while. A test with many small
// memtables had 3 GB of memory by that, and has 0.3 GB.
process.env.MALLOC_MMAP_THRESHOLD_ = '1048576'

const { values, positionals: given } = parseArgs({
  options: { all: { type: 'boolean', default: false } },
  allowPositionals: true,
})
const chosen =
  given.length > 0 ? { files: given } : { files: testFiles(values.all), timeout: TIMEOUT_MS }
run({ ...chosen, concurrency: CONCURRENCY })
  .on('test:fail', () => {
    process.exitCode = 1
  })
  .compose(new spec())
  .pipe(process.stdout)
