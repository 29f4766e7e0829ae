/**
 * `npm run dev -- bench:buckets`: the CPU time and the full collections that bytes cost on their way
 * to and from the bucket, through the AWS SDK and with a directory (docs/run/benchmarks.md).
 */
import { readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { parseArgs } from 'node:util'
import { Build } from '../../../bench/cold/build.ts'
import { numberOf } from '../../../bench/cold/program.ts'
import { machine } from '../../../bench/report.ts'
import { MockS3 } from '../../../test/s3/mock-s3.ts'
import { startServer } from '../../../test/s3/servers.ts'
import { CODECS, type CodecName, eventBatches } from './events.ts'
import { BASELINE, type Figure, figureLine, figureOf, HEADING, type Round } from './figures.ts'
import { RecordsLoad } from './records-load.ts'
import { type Bucket, Subject } from './subject.ts'

const MIB = 1024 * 1024
const LOADS = ['produce', 'backlog', 'flush', 'lookups'] as const
const BUCKETS = ['minio', 'seaweedfs', 'ceph', 'directory', 'mock'] as const
const THIS_BUILD = 'this'
const BATCHES = 15

const USAGE = `bench:buckets [options]
  --only NAMES     of ${LOADS.join(', ')}; default: all
  --buckets NAMES  of ${BUCKETS.join(', ')} (the tests' S3);
                   default: minio,directory. test/s3/install.sh installs servers
  --codecs NAMES   of ${Object.keys(CODECS).join(', ')}; default: none
  --builds PATHS   checkouts after \`npm run build\`, or ${THIS_BUILD}; they take turns, and are
                   compared with the first. Default: ${THIS_BUILD}
  --mebibytes N    of batches in a round; default: 256
  --events N       in a batch, on average; default: 1600
  --partitions N   default: 1
  --rounds N       after one that warms up; default: 5
  --small          little data and one round, on mock: shows that it works, measures nothing
  --json PATH      where to write the figures
  --help

NAMES and PATHS are separated by commas.`

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', default: LOADS.join() },
    buckets: { type: 'string' },
    codecs: { type: 'string', default: 'none' },
    builds: { type: 'string', default: THIS_BUILD },
    mebibytes: { type: 'string' },
    events: { type: 'string' },
    partitions: { type: 'string' },
    rounds: { type: 'string' },
    small: { type: 'boolean', default: false },
    json: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})
const loads = namesOf('only', flags.only, LOADS)
const buckets = namesOf(
  'buckets',
  flags.buckets ?? (flags.small ? 'mock' : 'minio,directory'),
  BUCKETS,
)
const codecs = namesOf('codecs', flags.codecs, Object.keys(CODECS) as CodecName[])
const builds = flags.builds.split(',')
const checkouts = builds.map(name => new Build(name === THIS_BUILD ? undefined : name).checkout)
const firstVersion: string | undefined =
  checkouts[0] && JSON.parse(readFileSync(join(checkouts[0], 'package.json'), 'utf8')).version
const roundBytes = MIB * numberOf('mebibytes', flags.mebibytes, flags.small ? 1 : 256)
const events = numberOf('events', flags.events, flags.small ? 100 : 1600)
const partitions = numberOf('partitions', flags.partitions, 1)
const rounds = numberOf('rounds', flags.rounds, flags.small ? 1 : 5)
const cacheBytes = flags.small ? 0 : 32 * MIB
const flushBytes = flags.small ? 1 : 16 * MIB
const lookups = flags.small ? 5 : 1000
const figures: Figure[] = []

/** A kind of bucket, in which each subject gets a place of its own. */
interface Place {
  bucketOf(directory: string): Bucket
  close(): unknown
}

function namesOf<T extends string>(flag: string, text: string, known: readonly T[]): T[] {
  const names = text.split(',') as T[]
  const unknown = names.find(name => !known.includes(name))
  if (unknown !== undefined) throw new Error(`--${flag} takes ${known.join(', ')}, not ${unknown}`)
  return names
}

async function openPlace(name: (typeof BUCKETS)[number]): Promise<Place> {
  if (name === 'directory') {
    const bucketOf = (directory: string) => ({ objectStore: `file:${join(directory, 'bucket')}` })
    return { bucketOf, close() {} }
  }
  const server = name === 'mock' ? await MockS3.listen() : await startServer(name)
  const options =
    server instanceof MockS3 ? { objectStore: 's3://bucket', s3: server.options } : server.options
  return {
    bucketOf: directory => ({
      ...options,
      objectStore: `${options.objectStore}/${basename(directory)}`,
    }),
    close: () => server.close(),
  }
}

/** Starts a subject of each build for `use`. */
async function withSubjects(place: Place, use: (all: Subject[]) => Promise<void>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'buckets-bench-'))
  const subjects: Subject[] = []
  try {
    for (const checkout of checkouts) {
      const directory = await mkdtemp(join(folder, 'subject-'))
      subjects.push(await Subject.start({ checkout, directory, bucket: place.bucketOf(directory) }))
    }
    await use(subjects)
  } finally {
    await Promise.all(subjects.map(subject => subject.close()))
    await rm(folder, { recursive: true, force: true })
  }
}

/** Runs the rounds of a load, whose builds take turns in changing order, and prints its figures. */
async function compare(
  names: Pick<Figure, 'bucket' | 'codec'> & { load: (typeof LOADS)[number] },
  round: (build: number) => Promise<Round>,
): Promise<void> {
  const measured = builds.map((): Round[] => [])
  for (let turn = 0; turn <= rounds; turn++) {
    const order = [...builds.keys()]
    for (const i of turn % 2 === 0 ? order : order.reverse()) {
      const result = await round(i)
      if (turn > 0) measured[i].push(result)
    }
  }
  if (!loads.includes(names.load)) return
  for (const [i, build] of builds.entries()) {
    const figure = figureOf({ ...names, build }, measured[i], measured[0])
    figures.push(figure)
    console.log(figureLine(figure, i > 0 && firstVersion === BASELINE))
  }
}

async function measureBroker(subjects: Subject[], bucket: string, codec: CodecName): Promise<void> {
  const batches = eventBatches(codec, BATCHES, events)
  const clients: RecordsLoad[] = []
  const roundOf = async (i: number, step: 'produce' | 'consume'): Promise<Round> => {
    let eventBytes = 0
    const spent = await subjects[i].measure(async () => {
      eventBytes = await clients[i][step](roundBytes)
    })
    return { ...spent, units: eventBytes / 1e6 }
  }
  try {
    for (const subject of subjects) {
      const address = await subject.call('startBroker', cacheBytes)
      clients.push(await RecordsLoad.start(address, batches, partitions))
    }
    await compare({ load: 'produce', bucket, codec }, i => roundOf(i, 'produce'))
    if (!loads.includes('backlog')) return
    // The backlog must end before the tail cache, though each round reads up to a fetch too much.
    const spareBytes = cacheBytes + (rounds + 1) * partitions * MIB
    for (const client of clients) await client.produce(spareBytes)
    await compare({ load: 'backlog', bucket, codec }, i => roundOf(i, 'consume'))
  } finally {
    for (const client of clients) client.close()
  }
}

async function measureStore(subjects: Subject[], bucket: string): Promise<void> {
  await compare({ load: 'flush', bucket, codec: 'none' }, async i => {
    const units = (await subjects[i].call('write', flushBytes)) / 1e6
    return { ...(await subjects[i].measure(() => subjects[i].call('flush'))), units }
  })
  if (!loads.includes('lookups')) return
  for (const subject of subjects) await subject.call('openReplica')
  await compare({ load: 'lookups', bucket, codec: 'none' }, async i => {
    const spent = await subjects[i].measure(() => subjects[i].call('lookUp', lookups))
    return { ...spent, units: lookups }
  })
}

async function main(): Promise<void> {
  const setUp = machine()
  console.log(`${setUp.cores} cores of ${setUp.machine}, Node ${setUp.node}\n${HEADING}`)
  for (const name of buckets) {
    const place = await openPlace(name)
    try {
      const hasBroker = loads.includes('produce') || loads.includes('backlog')
      for (const codec of hasBroker ? codecs : []) {
        await withSubjects(place, subjects => measureBroker(subjects, name, codec))
      }
      if (loads.includes('flush') || loads.includes('lookups')) {
        await withSubjects(place, subjects => measureStore(subjects, name))
      }
    } finally {
      await place.close()
    }
  }
  if (flags.json === undefined) return
  await writeFile(flags.json, `${JSON.stringify({ setUp, figures }, null, 2)}\n`)
}

if (flags.help) console.log(USAGE)
else await main()
