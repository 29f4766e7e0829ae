/**
 * `npm run dev -- kafka:archive` writes the classes that Kafka, its clients and its tools load into
 * an archive for the JVM's class data sharing, which halves the CPU time of a tool's start. It finds
 * them by running each once. A new installation of Kafka removes the archive.
 */
import { existsSync } from 'node:fs'
import { readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { runProgram } from '../clients/programs.ts'
import {
  ApacheKafka,
  CLASS_ARCHIVE,
  javaCommand,
  KAFKA_CLASS_PATH,
  SHORT_RUN_JVM,
} from './apache-kafka.ts'

const TOOLS = 'org.apache.kafka.tools'

/** Runs Kafka and its clients. Each JVM writes a list of its classes into the folder. */
async function listClasses(folder: string): Promise<void> {
  const listing = (name: string): string[] => [
    ...SHORT_RUN_JVM,
    `-XX:DumpLoadedClassList=${join(folder, `${name}.list`)}`,
  ]
  const run = (mainClass: string, args: string[]): Promise<string> =>
    runProgram([...javaCommand(mainClass, listing(mainClass)), ...args], { input: 'tea\n' })
  const properties = { 'group.initial.rebalance.delay.ms': 0, 'offsets.topic.num.partitions': 1 }
  await using kafka = await ApacheKafka.start({ jvm: listing('broker'), properties })
  const topic = ['--bootstrap-server', kafka.address, '--topic', 'orders']
  await run(`${TOOLS}.TopicCommand`, [...topic, '--create'])
  await run(`${TOOLS}.ConsoleProducer`, topic)
  const one = ['--from-beginning', '--max-messages', '1']
  await run(`${TOOLS}.consumer.ConsoleConsumer`, [...topic, ...one])
}

async function writeArchive(folder: string): Promise<void> {
  const lists = (await readdir(folder)).filter(name => name.endsWith('.list'))
  const texts = await Promise.all(lists.map(name => readFile(join(folder, name), 'utf8')))
  // The broker was killed, so its last line may be cut off. Ids are valid only within one list.
  const lines = texts.flatMap(text =>
    text
      .replace(/ id: \d+$/gm, '')
      .split('\n')
      .slice(0, -1),
  )
  const [all, unfinished] = [join(folder, 'all'), `${CLASS_ARCHIVE}.new`]
  await writeFile(all, `${[...new Set(lines)].join('\n')}\n`)
  const files = [`-XX:SharedClassListFile=${all}`, `-XX:SharedArchiveFile=${unfinished}`]
  await runProgram(['java', '-Xshare:dump', '-XX:+UseSerialGC', ...files, '-cp', KAFKA_CLASS_PATH])
  await rename(unfinished, CLASS_ARCHIVE)
}

if (!existsSync(CLASS_ARCHIVE)) {
  const folder = await temporaryDirectory()
  try {
    await listClasses(folder)
    await writeArchive(folder)
  } finally {
    await rm(folder, { recursive: true })
  }
}
