/** Apache Kafka in KRaft mode on loopback, alone or as a cluster. install.sh installs it. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { freePorts } from '../../../test/support/free-ports.ts'
import { PEERS } from '../peers.ts'
import { metadataOf } from '../support/wire-client.ts'

const HOME = join(PEERS, 'kafka')
const CLUSTER_ID = 'd2F5bWFyay1qdWRnZS0wMQ'
const PROPERTIES = 'server.properties'
const START_MS_MAX = 180_000
/** When a test hangs, its Kafka ends some time. */
const LIFE_MS_MAX = 30 * 60_000
const OUTPUT_KEPT = 20_000
/** As in Kafka's own config/server.properties, which is for one node. */
const ONE_REPLICA = {
  'offsets.topic.replication.factor': 1,
  'transaction.state.log.replication.factor': 1,
  'transaction.state.log.min.isr': 1,
  'share.coordinator.state.topic.replication.factor': 1,
  'share.coordinator.state.topic.min.isr': 1,
}

/** The jars of the broker, the clients and the tools. */
export const KAFKA_CLASS_PATH = join(HOME, 'libs/*')
/** For short runs: the JVM starts sooner and takes less CPU time. */
export const SHORT_RUN_JVM = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData']
/** archive-classes.ts writes it. A JVM that it does not fit ignores it. */
export const CLASS_ARCHIVE = join(HOME, 'classes.jsa')
/** For short runs whose class path begins with KAFKA_CLASS_PATH. */
export const QUICK_JVM = existsSync(CLASS_ARCHIVE)
  ? [...SHORT_RUN_JVM, `-XX:SharedArchiveFile=${CLASS_ARCHIVE}`, '-Xlog:cds*=off']
  : SHORT_RUN_JVM
/** The options of Kafka's own kafka-server-start.sh. */
export const STOCK_JVM = [
  ...['-Xmx1G', '-Xms1G', '-server', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'],
  ...['-XX:InitiatingHeapOccupancyPercent=35', '-XX:+ExplicitGCInvokesConcurrent'],
  ...['-XX:MaxInlineLevel=15', '-Djava.awt.headless=true'],
]

export interface KafkaSettings {
  /** Lines of server.properties, besides those that a node on loopback needs. */
  readonly properties?: Readonly<Record<string, string | number | boolean>>
  /** A single node also listens on this port, as SASL_PLAINTEXT. */
  readonly loginPort?: number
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
export function javaCommand(
  mainClass: string,
  jvm: readonly string[] = QUICK_JVM,
  classPath: string = KAFKA_CLASS_PATH,
): string[] {
  const logging = '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn'
  return ['java', ...jvm, logging, '-cp', classPath, mainClass]
}

export class ApacheKafka implements AsyncDisposable {
  readonly address: string
  /** By performance.now(): when the broker's process was started, after its disk was formatted. */
  readonly startedAt: number = performance.now()
  readonly #directory: string
  readonly #command: readonly string[]
  #child: ChildProcess
  #exited: Promise<unknown>
  #output = ''

  private constructor(address: string, directory: string, command: readonly string[]) {
    this.address = address
    this.#directory = directory
    this.#command = command
    this.#child = this.#spawn()
    this.#exited = once(this.#child, 'exit')
    process.once('exit', this.#kill)
  }

  #spawn(): ChildProcess {
    const [java, ...args] = this.#command
    const bounded = { timeout: LIFE_MS_MAX, killSignal: 'SIGKILL' } as const
    const child = spawn(java, args, { ...bounded, stdio: ['ignore', 'ignore', 'pipe'] })
    child.stderr.on('data', chunk => {
      this.#output = (this.#output + chunk).slice(-OUTPUT_KEPT)
    })
    return child
  }

  /** Stops this node gracefully, and starts it on the same disk and port. @throws as start() */
  async restart(): Promise<void> {
    this.#child.kill('SIGTERM')
    await this.#exited
    this.#child = this.#spawn()
    this.#exited = once(this.#child, 'exit')
    await this.#waitUntilReady(Number(this.address.split(':')[1]), 1)
  }

  /** Resolves when Kafka names itself as a broker. @throws Error with its output */
  static async start(settings: KafkaSettings = {}): Promise<ApacheKafka> {
    const [kafka] = await ApacheKafka.startCluster(1, settings)
    return kafka
  }

  /**
   * Each node is a broker and a controller. Their ids count from 1. Resolves when each node names
   * all as brokers. @throws Error with the output of a node
   */
  static async startCluster(count: number, settings: KafkaSettings = {}): Promise<ApacheKafka[]> {
    const ports = await freePorts(2 * count)
    const controllerPorts = ports.splice(count)
    const directories = await Promise.all(
      ports.map((port, i) => format(i + 1, port, controllerPorts, settings)),
    )
    const nodes = directories.map((directory, i) => {
      const command = [...javaCommand('kafka.Kafka', settings.jvm), join(directory, PROPERTIES)]
      return new ApacheKafka(`127.0.0.1:${ports[i]}`, directory, command)
    })
    try {
      for (const [i, node] of nodes.entries()) await node.#waitUntilReady(ports[i], count)
    } catch (error) {
      await Promise.all(nodes.map(node => node.close()))
      throw error
    }
    return nodes
  }

  /** The id of the active controller. Metadata does not tell it: it names any broker. */
  async activeController(): Promise<number> {
    const file = join(this.#directory, 'logs/__cluster_metadata-0/quorum-state')
    return (JSON.parse(await readFile(file, 'utf8')) as { leaderId: number }).leaderId
  }

  get pid(): number {
    return this.#child.pid as number
  }

  async #waitUntilReady(port: number, brokers: number): Promise<void> {
    const deadline = performance.now() + START_MS_MAX
    while (!(await listens(port)) || (await metadataOf(this.address)).brokers.length < brokers) {
      if (this.#child.exitCode !== null || performance.now() > deadline) {
        throw new Error(`Apache Kafka has not started: ${this.#output}`)
      }
      await sleep(20)
    }
  }

  readonly #kill = (): void => {
    this.#child.kill('SIGKILL')
  }

  /** Kills the process, and removes its directory. */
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

/** Makes the directory of a node, with its properties and a formatted disk. */
async function format(
  nodeId: number,
  port: number,
  controllerPorts: readonly number[],
  settings: KafkaSettings,
): Promise<string> {
  const directory = await mkdtemp(join(settings.folder ?? tmpdir(), 'apache-kafka-'))
  const isAlone = controllerPorts.length === 1
  const controller = `127.0.0.1:${controllerPorts[nodeId - 1]}`
  const voters = controllerPorts.map((port, i) => `${i + 1}@127.0.0.1:${port}`).join(',')
  const { loginPort } = settings
  const login = loginPort === undefined ? '' : `SASL_PLAINTEXT://127.0.0.1:${loginPort},`
  const protocols = ['PLAINTEXT:PLAINTEXT', 'SASL_PLAINTEXT:SASL_PLAINTEXT', 'CONTROLLER:PLAINTEXT']
  const properties = {
    'process.roles': 'broker,controller',
    'node.id': nodeId,
    listeners: `PLAINTEXT://127.0.0.1:${port},${login}CONTROLLER://${controller}`,
    'controller.listener.names': 'CONTROLLER',
    'listener.security.protocol.map': protocols.join(),
    'log.dirs': join(directory, 'logs'),
    ...(isAlone
      ? { 'controller.quorum.bootstrap.servers': controller, ...ONE_REPLICA }
      : { 'controller.quorum.voters': voters }),
    ...settings.properties,
  }
  const file = join(directory, PROPERTIES)
  const lines = Object.entries(properties).map(([name, value]) => `${name}=${value}\n`)
  await writeFile(file, lines.join(''))
  const [java, ...tool] = javaCommand('kafka.tools.StorageTool')
  const args = ['format', ...(isAlone ? ['--standalone'] : []), '-t', CLUSTER_ID, '-c', file]
  await promisify(execFile)(java, [...tool, ...args], { timeout: START_MS_MAX })
  return directory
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
