/** The brokers that a workload runs on: this project's, and Apache Kafka. */
import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import type { Run } from '../../../bench/harness/suite.ts'
import {
  ApacheKafka,
  type KafkaSettings,
  kafkaVersion,
  QUICK_JVM,
  STOCK_JVM,
  whyNoKafka,
} from '../../test/kafka/apache-kafka.ts'
import { createTopic, deleteTopic } from '../../test/support/wire-client.ts'
import {
  BrokerProcess,
  type BrokerSettings,
  type Launch,
  type ProcessStatus,
} from './broker-process.ts'

export const KAFKA = 'Apache Kafka'
export const AS_IT_COMES = 'as it comes'
export const SYNCING = 'syncs each write'
const KAFKA_SETTINGS =
  'one node (killed: three), the JVM options of its start script; syncs by flush.messages=1'
/** The unit of the times in /proc, on all common builds of Linux. */
const TICK_MS = 10

/** A broker, for one round of a case. */
export interface Running {
  readonly address: string
  /** Creates an empty topic. @returns its name */
  newTopic(use: 'measured' | 'warm-up', partitions: number): Promise<string>
  status(): Promise<ProcessStatus>
  /** Runs all maintenance that the next hour would bring. Only this project's broker has it. */
  level?(): Promise<unknown>
  close(keepsFiles: boolean): Promise<void>
}

export interface Subject {
  /** Absent: this project's broker. */
  readonly store?: string
  /** The end of the case's name. */
  readonly name: string
  open(): Promise<Running>
}

/** Each round has a new broker. */
export function ownBroker(
  launch: Launch,
  name: string,
  settings: Omit<BrokerSettings, 'directory'>,
): Subject {
  const open = async (): Promise<Running> => {
    const broker = await BrokerProcess.start(launch, settings)
    return {
      address: broker.address,
      newTopic: (use, partitions) => createTopic(broker.address, use, partitions).then(() => use),
      status: () => broker.status(),
      level: () => broker.level(),
      close: keepsFiles => broker.close(keepsFiles),
    }
  }
  return { name, open }
}

/** One Kafka for all rounds of a run, because its JVM takes long to compile the hot code. */
export class KafkaPeer {
  readonly #folder: string
  readonly #isSmall: boolean
  #kafka: ApacheKafka | undefined
  #topics = 0

  constructor(folder: string, isSmall: boolean) {
    this.#folder = folder
    this.#isSmall = isSmall
  }

  /** Kafka's defaults, which leave writes to the system's cache; and a sync before each answer. */
  subjects(): [asItComes: Subject, syncing: Subject] {
    return [this.#subject(AS_IT_COMES, {}), this.#subject(SYNCING, { 'flush.messages': '1' })]
  }

  /** A Kafka of its own, for a case that measures the start. */
  startNew(jvm: readonly string[] = STOCK_JVM): Promise<ApacheKafka> {
    const properties: KafkaSettings['properties'] = {
      'group.initial.rebalance.delay.ms': 0,
      'log.segment.delete.delay.ms': 0,
    }
    return ApacheKafka.start({ jvm, folder: this.#folder, properties })
  }

  async close(): Promise<void> {
    await this.#kafka?.close()
    this.#kafka = undefined
  }

  #subject(name: string, configs: Readonly<Record<string, string>>): Subject {
    const open = async (): Promise<Running> => {
      // The small mode measures nothing, and its case of the start tries the stock options.
      this.#kafka ??= await this.startNew(this.#isSmall ? QUICK_JVM : STOCK_JVM)
      const { address, pid } = this.#kafka
      const topics: string[] = []
      return {
        address,
        newTopic: async (use, partitions) => {
          const topic = `${use}-${this.#topics++}`
          topics.push(topic)
          await createTopic(address, topic, partitions, use === 'measured' ? configs : {})
          return topic
        },
        status: () => statusOf(pid),
        async close() {
          for (const topic of topics) await deleteTopic(address, topic)
          await syncDisks()
        },
      }
    }
    return { store: KAFKA, name, open }
  }
}

export function findKafka(run: Run): KafkaPeer | undefined {
  const whyNot = process.platform === 'linux' ? whyNoKafka() : 'the comparison needs Linux'
  if (whyNot !== undefined) return void run.lacks(KAFKA, whyNot)
  run.uses({ name: KAFKA, version: kafkaVersion(), settings: KAFKA_SETTINGS })
  return new KafkaPeer(run.directory, run.isSmall)
}

/** Kafka leaves its writes to the system, which must not do them while a case is measured. */
export async function syncDisks(): Promise<void> {
  await promisify(execFile)('sync')
}

/** Needs the /proc of Linux. */
export async function statusOf(pid: number): Promise<ProcessStatus> {
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8')
  const [userTicks, systemTicks] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11)
  const status = await readFile(`/proc/${pid}/status`, 'utf8')
  const bytesOf = (name: string): number =>
    1024 * Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(status)?.[1])
  return {
    cpuMs: (Number(userTicks) + Number(systemTicks)) * TICK_MS,
    residentBytes: bytesOf('VmRSS'),
    peakResidentBytes: bytesOf('VmHWM'),
  }
}
