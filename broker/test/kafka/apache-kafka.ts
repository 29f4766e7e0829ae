/** Apache Kafka as one process in KRaft mode, on loopback. install.sh installs it. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { freePorts } from '../../../test/support/free-ports.ts'
import { WireClient } from '../../bench/wire-client.ts'
import { PEERS } from '../peers.ts'

const HOME = join(PEERS, 'kafka')
const CLUSTER_ID = 'd2F5bWFyay1qdWRnZS0wMQ'
const START_MS_MAX = 180_000
/** When a test hangs, its Kafka ends some time. */
const LIFE_MS_MAX = 30 * 60_000
const OUTPUT_KEPT = 20_000

/** The jars of the broker, the clients and the tools. */
export const KAFKA_CLASS_PATH = join(HOME, 'libs/*')
/** For short runs: the JVM starts sooner and takes less CPU time. */
export const QUICK_JVM = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData']
/** The options of Kafka's own kafka-server-start.sh. */
export const STOCK_JVM = [
  ...['-Xmx1G', '-Xms1G', '-server', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'],
  ...['-XX:InitiatingHeapOccupancyPercent=35', '-XX:+ExplicitGCInvokesConcurrent'],
  ...['-XX:MaxInlineLevel=15', '-Djava.awt.headless=true'],
]

export interface KafkaSettings {
  /** Lines of server.properties, besides those that one node on loopback needs. */
  readonly properties?: Readonly<Record<string, string | number | boolean>>
  /** Default: QUICK_JVM. */
  readonly jvm?: readonly string[]
  /** Kafka's directory is made in this folder, and removed by close(). */
  readonly folder?: string
}

/** undefined: Apache Kafka is installed. */
export function whyNoKafka(): string | undefined {
  if (existsSync(join(HOME, 'pom.xml'))) return undefined
  return 'Apache Kafka is not installed: run broker/test/kafka/install.sh'
}

export function kafkaVersion(): string {
  const pom = readFileSync(join(HOME, 'pom.xml'), 'utf8')
  return /<kafka\.version>(.+)</.exec(pom)?.[1] ?? 'unknown'
}

/** The command line that runs a class from Kafka's jars. Only warnings and errors are logged. */
export function javaCommand(mainClass: string, jvm: readonly string[] = QUICK_JVM): string[] {
  const logging = '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn'
  return ['java', ...jvm, logging, '-cp', KAFKA_CLASS_PATH, mainClass]
}

export class ApacheKafka implements AsyncDisposable {
  readonly address: string
  /** By performance.now(): when the broker's process was started, after its disk was formatted. */
  readonly startedAt: number = performance.now()
  readonly #directory: string
  readonly #child: ChildProcess
  readonly #exited: Promise<unknown>
  #output = ''

  private constructor(address: string, directory: string, [java, ...args]: readonly string[]) {
    this.address = address
    this.#directory = directory
    const bounded = { timeout: LIFE_MS_MAX, killSignal: 'SIGKILL' } as const
    this.#child = spawn(java, args, { ...bounded, stdio: ['ignore', 'ignore', 'pipe'] })
    this.#child.stderr?.on('data', chunk => {
      this.#output = (this.#output + chunk).slice(-OUTPUT_KEPT)
    })
    this.#exited = once(this.#child, 'exit')
    process.once('exit', this.#kill)
  }

  /** Resolves when Kafka names itself as a broker. @throws Error with its output */
  static async start(settings: KafkaSettings = {}): Promise<ApacheKafka> {
    const directory = await mkdtemp(join(settings.folder ?? tmpdir(), 'apache-kafka-'))
    const [port, controllerPort] = await freePorts(2)
    const file = join(directory, 'server.properties')
    const properties = { ...oneNode(directory, port, controllerPort), ...settings.properties }
    const lines = Object.entries(properties).map(([name, value]) => `${name}=${value}\n`)
    await writeFile(file, lines.join(''))
    const [java, ...tool] = javaCommand('kafka.tools.StorageTool')
    const format = [...tool, 'format', '--standalone', '-t', CLUSTER_ID, '-c', file]
    await promisify(execFile)(java, format, { timeout: START_MS_MAX })
    const command = [...javaCommand('kafka.Kafka', settings.jvm), file]
    const kafka = new ApacheKafka(`127.0.0.1:${port}`, directory, command)
    try {
      await kafka.#waitUntilReady(port)
    } catch (error) {
      await kafka.close()
      throw error
    }
    return kafka
  }

  get pid(): number {
    return this.#child.pid as number
  }

  async #waitUntilReady(port: number): Promise<void> {
    while (!((await listens(port)) && (await namesBroker(this.address)))) {
      const isLate = performance.now() > this.startedAt + START_MS_MAX
      if (this.#child.exitCode !== null || isLate) {
        throw new Error(`Apache Kafka has not started: ${this.#output}`)
      }
      await sleep(20)
    }
  }

  readonly #kill = (): void => {
    this.#child.kill('SIGKILL')
  }

  async close(): Promise<void> {
    process.off('exit', this.#kill)
    this.#kill()
    await this.#exited
    await rm(this.#directory, { recursive: true, force: true })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/** Kafka's config/server.properties for one node, with other ports and another directory. */
function oneNode(directory: string, port: number, controllerPort: number): object {
  return {
    'process.roles': 'broker,controller',
    'node.id': 1,
    'controller.quorum.bootstrap.servers': `127.0.0.1:${controllerPort}`,
    listeners: `PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}`,
    'controller.listener.names': 'CONTROLLER',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT',
    'log.dirs': join(directory, 'logs'),
    'offsets.topic.replication.factor': 1,
    'transaction.state.log.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    'share.coordinator.state.topic.replication.factor': 1,
    'share.coordinator.state.topic.min.isr': 1,
  }
}

function listens(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const socket = connect({ host: '127.0.0.1', port })
    socket.once('error', () => resolve(false))
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
  })
}

async function namesBroker(address: string): Promise<boolean> {
  const client = await WireClient.connect(address)
  try {
    const { brokers } = await client.call('Metadata', 5, {
      topics: [],
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    return brokers.length > 0
  } finally {
    client.close()
  }
}
