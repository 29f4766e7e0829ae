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
import { fitsBackground, lowerPriorityOf } from './runner/background.ts'
import { FOLDERS, fitting, type TestFile, testFilesIn } from './runner/choose.ts'
import { prepareEnvironment } from './runner/environment.ts'
import { type Look, lookAtCores, runPaced } from './runner/pace.ts'
import { Report } from './runner/report.ts'

const TIMEOUT_MS = 1_200_000
const BACKGROUND_TIMEOUT_MS = 3 * TIMEOUT_MS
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
const compiledOf = ({ source }: TestFile) => join(root, '.build', source.replace(/ts$/, 'js'))
const jobOf = (file: TestFile, timeout: number) => async () => {
  const weight = Number(file.isSlow && /^broker\/|s3|servers/.test(file.source))
  heavyFiles += weight
  const events = run({
    files: [compiledOf(file)],
    ...(words.length === 0 && { timeout }),
    ...(values.name !== undefined && { testNamePatterns: [values.name] }),
  })
  await report.add(file.source, events)
  heavyFiles -= weight
}
const background = files.filter(({ source }) => words.length === 0 && fitsBackground(source))
const foreground = files.filter(file => !background.includes(file))
lowerPriorityOf(background.map(compiledOf))
const cores = Math.min(availableParallelism(), CORES_MAX)
/** Makes the cores count as full, so that no further file begins. */
const neverIdle: Look = () => lookAtCores().then(() => Number.POSITIVE_INFINITY)
// A run catches uncaught errors, so a fault of the runner must not look like success.
process.exitCode = 1
await Promise.all([
  runPaced(
    foreground.map(file => jobOf(file, TIMEOUT_MS)),
    cores,
    async () => {
      const busyCores = await lookAtCores()
      return heavyFiles > 0 ? Number.POSITIVE_INFINITY : busyCores
    },
  ),
  runPaced(
    background.map(file => jobOf(file, BACKGROUND_TIMEOUT_MS)),
    Math.ceil(cores / 2),
    neverIdle,
  ),
])
report.end()
process.exitCode = report.hasFailures ? 1 : 0
