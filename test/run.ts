/**
 * `npm test`: runs the test files but for the slow ones, one for each core, and names those that
 * took longest.
 *
 *   --all              the slow ones too
 *   --store, --broker  only the tests of that package
 *   <path or word>...  only the files that fit, which may take as long as they like
 *   --name <pattern>   only the tests whose names match
 */
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { run } from 'node:test'
import { spec, type TestEvent } from 'node:test/reporters'
import { parseArgs } from 'node:util'
import { FOLDERS, fitting, type TestFile, testFilesIn } from './choose.ts'

const TIMEOUT_MS = 1_200_000
/** A file may start several processes, each with some hundred MB. */
const CONCURRENCY_MAX = 8
const SLOWEST_SHOWN = 10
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

/** Passes the events on, and puts the slowest files before the summary. */
async function* withSlowest(events: AsyncIterable<TestEvent>): AsyncGenerator<TestEvent> {
  const durations: [source: string, ms: number][] = []
  for await (const event of events) {
    if (event.type === 'test:fail') process.exitCode = 1
    if (event.type === 'test:complete') {
      const source = sourceOf.get(event.data.name)
      if (source !== undefined) durations.push([source, event.data.details.duration_ms])
    }
    const isSummary = event.type === 'test:diagnostic' && /^tests \d+$/.test(event.data.message)
    if (isSummary && durations.length > SLOWEST_SHOWN) {
      durations.sort(([, a], [, b]) => b - a)
      for (const [source, ms] of durations.slice(0, SLOWEST_SHOWN)) {
        const message = `slowest: ${Math.round(ms / 1000)} s ${source}`
        yield { ...event, data: { ...event.data, message } }
      }
    }
    yield event
  }
}

// glibc fills smaller blocks with zeros itself, up to 32 MiB after a while. A test with many small
// memtables had 3 GB of memory by that, and has 0.3 GB.
process.env.MALLOC_MMAP_THRESHOLD_ = '1048576'

/** By the compiled file. */
const sourceOf = new Map<string, string>()
try {
  for (const { source } of chosenFiles()) {
    sourceOf.set(join(root, '.build', source.replace(/ts$/, 'js')), source)
  }
} catch (error) {
  console.error((error as Error).message)
  process.exit(2)
}
const events = run({
  files: [...sourceOf.keys()],
  concurrency: Math.min(availableParallelism(), CONCURRENCY_MAX),
  ...(words.length === 0 && { timeout: TIMEOUT_MS }),
  ...(values.name !== undefined && { testNamePatterns: [values.name] }),
})
Readable.from(withSlowest(events)).compose(new spec()).pipe(process.stdout)
