/** Runs the workloads and prints what they measure: docs/run/benchmarks.md. */
import { readFileSync } from 'node:fs'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type Figure, measure } from '../../bench/measure.ts'
import { figureLine, HEADING, machine, setUpBlock } from '../../bench/report.ts'
import { kafkaVersion, whyNoKafka } from '../test/kafka/apache-kafka.ts'
import { NO_LEVELLING } from './broker-process.ts'
import { comparisonLine, comparisonsOf } from './comparisons.ts'
import { GET_MS, PUT_MS } from './far-object-store.ts'
import type { LoadGenerator } from './load.ts'
import { ownGenerator } from './own-generator.ts'
import { rdkafka } from './rdkafka.ts'
import { KAFKA, KafkaPeer } from './subjects.ts'
import { targetLines } from './targets.ts'
import { WORKLOADS } from './workloads.ts'

const NAMES = Object.keys(WORKLOADS) as (keyof typeof WORKLOADS)[]
const USAGE = `npm run dev -- bench:broker [options]
  --only NAMES      of ${NAMES.join(', ')}; default: all of them
  --cases TEXTS     only the cases whose names end with one of these, as 'directory,as it comes'
  --small           a few messages and one round: shows that it works, measures nothing
  --rounds N        default: 5
  --own             uses the bench's own load generator, even if rdkafka_performance is there
  --alone           leaves out Apache Kafka, even if it is installed
  --no-levelling    turns levelling off in the brokers that are processes
  --json PATH       where to write set-up and figures as JSON
  --profiles DIR    where each broker writes a CPU profile
  --directory DIR   where the run makes its folder; default: that for temporary files
  --help

NAMES and TEXTS are separated by commas.
`
const ROUNDS_MAX = 100
const KAFKA_SETTINGS =
  'one node (killed: three), the JVM options of its start script; syncs by flush.messages=1'

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

function parseOptions() {
  const { values } = parseArgs({
    options: {
      only: { type: 'string', default: NAMES.join(',') },
      cases: { type: 'string', default: '' },
      small: { type: 'boolean', default: false },
      rounds: { type: 'string' },
      own: { type: 'boolean', default: false },
      alone: { type: 'boolean', default: false },
      'no-levelling': { type: 'boolean', default: false },
      json: { type: 'string' },
      profiles: { type: 'string' },
      directory: { type: 'string', default: tmpdir() },
      help: { type: 'boolean', default: false },
    },
  })
  const wanted = values.only.split(',')
  const unknown = wanted.find(name => !NAMES.some(known => known === name))
  if (unknown !== undefined) {
    throw new Error(`--only must be of ${NAMES.join(', ')}, not '${unknown}'`)
  }
  const rounds = Number(values.rounds ?? (values.small ? 1 : 5))
  if (!Number.isSafeInteger(rounds) || rounds < 1 || rounds > ROUNDS_MAX) {
    throw new Error(`--rounds must be an integer from 1 to ${ROUNDS_MAX}, not '${values.rounds}'`)
  }
  return { ...values, rounds, workloads: NAMES.filter(name => wanted.includes(name)) }
}

type Options = ReturnType<typeof parseOptions>

async function run(options: Options, directory: string): Promise<void> {
  const { rounds, small: isSmall, workloads, profiles, json } = options
  const missing: { name: string; reason: string }[] = []
  let generator: LoadGenerator = ownGenerator
  if (!options.own) {
    try {
      generator = await rdkafka(directory)
    } catch (error) {
      missing.push({ name: 'rdkafka_performance', reason: String(error) })
    }
  }
  const whyAlone = process.platform === 'linux' ? whyNoKafka() : 'the comparison needs Linux'
  if (whyAlone !== undefined && !options.alone) missing.push({ name: KAFKA, reason: whyAlone })
  const kafka = whyAlone === undefined && !options.alone ? new KafkaPeer(directory) : undefined
  const generators = [...new Set([generator, ownGenerator])]
  const manifest = readFileSync(new URL('../package.json', import.meta.url), 'utf8')
  const { version } = JSON.parse(manifest) as { version: string }
  const settings = `1 shard each, defaults; S3 is memory with ${PUT_MS} ms a PUT, ${GET_MS} ms a GET`
  const setUp = {
    ...{ ...machine(), rounds, isSmall, missing },
    stores: [
      { name: 'waymark-broker', version, settings },
      ...(kafka ? [{ name: KAFKA, version: kafkaVersion(), settings: KAFKA_SETTINGS }] : []),
      ...generators.map(({ name, version }) => ({ name, version, settings: 'load generator' })),
    ],
  }
  say(setUpBlock(setUp))
  const context = { isSmall, directory, generator, profiles, kafka }
  const figures: Figure[] = []
  const endings = options.cases.split(',')
  for (const workload of workloads) {
    say(HEADING)
    // These workloads start their own Kafka or need none, and an idle one takes CPU time.
    if (NAMES.indexOf(workload) >= NAMES.indexOf('start')) await kafka?.close()
    const cases = WORKLOADS[workload](context)
      .filter(({ variant }) => endings.some(ending => variant.endsWith(ending)))
      .map(variant => ({ ...variant, workload }))
    const measured = await measure('broker', rounds, cases)
    figures.push(...measured)
    for (const figure of measured) say([figureLine(figure), ...targetLines(figure)].join('\n'))
    say('')
  }
  await kafka?.close()
  const comparisons = comparisonsOf(figures)
  if (comparisons.length > 0) say(`the broker's medians over those of ${KAFKA}`)
  for (const comparison of comparisons) say(comparisonLine(comparison))
  if (json === undefined) return
  await writeFile(json, `${JSON.stringify({ setUp, figures, comparisons }, null, 2)}\n`)
}

async function main(): Promise<void> {
  const options = parseOptions()
  if (options.help) {
    say(USAGE)
    return
  }
  if (options['no-levelling']) process.env[NO_LEVELLING] = '1'
  await mkdir(options.directory, { recursive: true })
  const directory = await mkdtemp(join(options.directory, 'broker-bench-'))
  try {
    await run(options, directory)
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

try {
  await main()
} catch (error) {
  // A broker that still runs ends when this process has gone.
  process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`)
  process.exit(1)
}
