/**
 * `npm run dev -- test:librdkafka [options] [case...]` runs librdkafka's own tests against brokers
 * that it starts, or against those given. ../README.md has the options.
 */
import { setMaxListeners } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Broker } from '../../../src/index.ts'
import { ApacheKafka } from '../../kafka/apache-kafka.ts'
import { ALONE, CASES, CLASSIC_ONLY, parseCase, WITHOUT_AUTO_CREATE } from './cases.ts'
import { GUARDED } from './guarded.ts'
import { runCase } from './run-case.ts'

/** Most cases only wait. */
const JOBS = 8
const JOBS_MAX = 64
const BROKERS_MAX = 15
const REPEATS_MAX = 1000
/** The tests expect so many in a topic that is created by asking for it. */
const PARTITIONS = 4
/** Test 0077 waits 20 s for a compaction. */
const upkeep = { intervalMs: 5000 }
/** Retention would delete the messages of test 0052: they are dated 1970. */
const topicDefaults = { 'retention.ms': -1 }
/** The default of production: 0113 expects that no heartbeat falls between two new topics. */
const consumerHeartbeatMs = 3000

const { values, positionals } = parseArgs({
  options: {
    brokers: { type: 'string' },
    'brokers-without-auto-create': { type: 'string' },
    cluster: { type: 'string' },
    'group-protocol': { type: 'string', default: 'classic' },
    kafka: { type: 'boolean', default: false },
    jobs: { type: 'string', default: String(JOBS) },
    repeat: { type: 'string', default: '1' },
    debug: { type: 'string' },
  },
  allowPositionals: true,
})
/** The number of a test stands for all its parts. */
const casesOf = (name: string): string[] =>
  CASES.filter(known => known === name || [':', '@'].some(sign => known.startsWith(name + sign)))
const unknown = positionals.filter(name => casesOf(name).length === 0)
if (unknown.length > 0) {
  refuse(`There is no case ${unknown.join(', ')}. These are the cases:\n${CASES.join(', ')}`)
}
const isOwn = values.brokers === undefined && values['brokers-without-auto-create'] === undefined
if (!isOwn && values.cluster !== undefined) refuse('--cluster starts brokers; give no addresses')
const { 'group-protocol': groupProtocol, kafka: isKafka } = values
if (!isOwn && isKafka) refuse('--kafka starts brokers; give no addresses')
if (groupProtocol !== 'classic' && groupProtocol !== 'consumer') {
  refuse(`--group-protocol must be classic or consumer, not '${groupProtocol}'`)
}
const jobs = countOf('--jobs', values.jobs, JOBS_MAX)
const repeats = countOf('--repeat', values.repeat, REPEATS_MAX)
const brokers = countOf('--cluster', values.cluster ?? '1', BROKERS_MAX)

function refuse(message: string): never {
  console.error(message)
  process.exit(2)
}

function countOf(flag: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
  return refuse(`${flag} must be an integer from 1 to ${max}, not '${text}'`)
}

const interruption = new AbortController()
setMaxListeners(2 * jobs, interruption.signal)
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => interruption.abort())

const folder = await mkdtemp(join(tmpdir(), 'librdkafka-suite-'))
const data = join(folder, 'data')
const started: { close(): Promise<void> }[] = []
const counts = { passed: 0, failed: 0, skipped: 0 }
let begun = 0
let wasStopped = false

/** @returns their addresses */
async function startBrokers(autoCreateTopics: boolean): Promise<string> {
  if (isKafka) return await startKafka(autoCreateTopics)
  // Kafka's default: in a cluster, one member may need a second longer to reach the coordinator.
  const groupInitialDelayMs = brokers > 1 ? 3000 : 500
  const options = {
    autoCreateTopics,
    partitions: PARTITIONS,
    groupInitialDelayMs,
    upkeep,
    topicDefaults,
  }
  const home = join(data, String(started.length))
  const objectStore = `file:${join(home, 'bucket')}`
  if (brokers > 1) {
    // The election timeout of production: the tests expect that leaders stay.
    const metastore = { objectStore, cluster: { electionTimeoutMs: 1000 } }
    const cluster = await Broker.startCluster({
      ...options,
      consumerHeartbeatMs,
      brokers,
      metastore,
    })
    started.push(cluster)
    return cluster.addresses.join(',')
  }
  const metastore = { dataDir: join(home, 'metadata'), objectStore, shards: 1 }
  const broker = await Broker.start({ ...options, metastore })
  started.push(broker)
  return broker.address
}

async function startKafka(autoCreateTopics: boolean): Promise<string> {
  const properties = {
    'auto.create.topics.enable': autoCreateTopics,
    'num.partitions': PARTITIONS,
    'log.cleaner.backoff.ms': upkeep.intervalMs,
    'offsets.topic.replication.factor': 1,
  }
  const nodes = await ApacheKafka.startCluster(brokers, { properties })
  started.push(...nodes)
  return nodes.map(({ address }) => address).join(',')
}

/** @returns the addresses of a listener */
async function startGuarded(): Promise<(listener: string) => string> {
  const options = { ...GUARDED, partitions: PARTITIONS }
  if (brokers > 1) {
    const metastore = { cluster: { electionTimeoutMs: 1000 } }
    const cluster = await Broker.startCluster({ ...options, brokers, metastore })
    started.push(cluster)
    return listener => cluster.addressesOf(listener).join(',')
  }
  const broker = await Broker.start(options)
  started.push(broker)
  return listener => broker.addressOf(listener)
}

async function report(name: string, address: string | undefined): Promise<void> {
  if (address === undefined) {
    counts.skipped++
    console.log(`skipped ${name}: no brokers of the kind that it needs were given`)
    return
  }
  const startedAt = performance.now()
  const caseFolder = join(folder, `${name.replace(/\W+/g, '-')}.${++begun}`)
  const settings = { groupProtocol, isKafka, debug: values.debug, signal: interruption.signal }
  const failure = await runCase(name, address, caseFolder, settings)
  const title = `${name} (${Math.round((performance.now() - startedAt) / 1000)} s)`
  counts[failure === undefined ? 'passed' : 'failed']++
  if (failure === undefined) console.log(`passed ${title}`)
  else console.log(`FAILED ${title}: ${failure}\n  ${join(caseFolder, 'log')}`)
}

try {
  const creating = isOwn ? await startBrokers(true) : values.brokers
  const refusing = isOwn ? await startBrokers(false) : values['brokers-without-auto-create']
  const guarded = isOwn && !isKafka ? await startGuarded() : undefined
  const runAll = async (queue: string[]): Promise<void> => {
    for (let name = queue.shift(); name !== undefined; name = queue.shift()) {
      if (interruption.signal.aborted) return
      const { listener } = parseCase(name)
      const open = WITHOUT_AUTO_CREATE.includes(name) ? refusing : creating
      await report(name, listener === undefined ? open : guarded?.(listener))
    }
  }
  const named = positionals.length > 0 ? [...new Set(positionals.flatMap(casesOf))] : CASES
  const chosen = named
    .filter(name => groupProtocol === 'classic' || !CLASSIC_ONLY.includes(name))
    .flatMap(name => Array<string>(repeats).fill(name))
  const together = chosen.filter(name => !ALONE.includes(name))
  await Promise.all(Array.from({ length: jobs }, () => runAll(together)))
  await runAll(chosen.filter(name => ALONE.includes(name)))
  wasStopped = interruption.signal.aborted
} finally {
  // After an error, other cases are still running.
  interruption.abort()
  await Promise.all(started.map(broker => broker.close()))
  await rm(counts.failed > 0 ? data : folder, { recursive: true, force: true })
}
console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`)
if (wasStopped) console.log('The suite was stopped before its end.')
process.exitCode = counts.failed > 0 || wasStopped ? 1 : 0
