/**
 * `npm test`: runs the test files but for the slow ones, each in a process of its own, and names
 * those that took longest.
 *
 *   --all              the slow ones too
 *   --store, --broker  only the tests of that package
 *   <path or word>...  only the files that fit, which may take as long as they like
 *   --name <pattern>   only the tests whose names match
 */
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { run } from 'node:test'
import { parseArgs } from 'node:util'
import { FOLDERS, fitting, type TestFile, testFilesIn } from './runner/choose.ts'
import { prepareEnvironment } from './runner/environment.ts'
import { lookAtCores, runPaced } from './runner/pace.ts'
import { Report } from './runner/report.ts'

const TIMEOUT_MS = 1_200_000
/** A file may start several processes, each with some hundred MB. */
const CORES_MAX = 8
const root = join(import.meta.dirname, '../..')

const { values, positionals: words } = parseArgs({
  options: {
    all: { type: 'boolean' },
    store: { type: 'boolean' },
    broker: { type: 'boolean' },
    name: { type: 'string' },
  },
  allowPositionals: true,
})

function chosenFiles(): TestFile[] {
  const packages = (['store', 'broker'] as const).filter(name => values[name])
  const folders = packages.length > 0 ? packages.map(name => FOLDERS[name]) : Object.values(FOLDERS)
  const files = testFilesIn(root, folders)
  if (words.length > 0) return fitting(root, files, words)
  if (values.all) return files
  const quick = files.filter(({ isSlow }) => !isSlow)
  const slow = files.length - quick.length
  console.log(`Leaves out ${slow} slow files; npm run test:all runs them too.`)
  return quick
}

let files: TestFile[]
try {
  files = chosenFiles()
} catch (error) {
  console.error((error as Error).message)
  process.exit(2)
}
prepareEnvironment(root)
// Each run listens for the errors of this process.
process.setMaxListeners(0)
const report = new Report(files.length, process.stdout)
/** Files under way that start brokers, JVMs or servers: they wait at first, and then fill the cores. */
let heavyFiles = 0
const jobs = files.map(({ source, isSlow }) => async () => {
  const weight = Number(isSlow && /^broker\/|s3|servers/.test(source))
  heavyFiles += weight
  const events = run({
    files: [join(root, '.build', source.replace(/ts$/, 'js'))],
    ...(words.length === 0 && { timeout: TIMEOUT_MS }),
    ...(values.name !== undefined && { testNamePatterns: [values.name] }),
  })
  await report.add(source, events)
  heavyFiles -= weight
})
// A run catches uncaught errors, so a fault of the runner must not look like success.
process.exitCode = 1
await runPaced(jobs, Math.min(availableParallelism(), CORES_MAX), async () => {
  const busyCores = await lookAtCores()
  return heavyFiles > 0 ? Number.POSITIVE_INFINITY : busyCores
})
report.end()
process.exitCode = report.hasFailures ? 1 : 0
