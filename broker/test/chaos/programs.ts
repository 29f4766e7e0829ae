/**
 * The real clients of a chaos run. Each is a program with an idempotent producer, a plain one, and
 * two members of a group, which leave and join again now and then. It gets ProgramSettings as JSON
 * in its argument, and prints its operations as events (history/events.ts), one line of JSON each.
 * When its stdin ends, it finishes what it has begun, and ends.
 */
import { join } from 'node:path'
import { CONFLUENT, PEER_PYTHON } from '../clients/peers/peer-clients.ts'
import { KAFKA_CLASS_PATH, QUICK_JVM, whyNoKafka } from '../kafka/apache-kafka.ts'

export interface ProgramSettings {
  /** Its producers are "NAME idempotent" and "NAME retrying". */
  readonly name: string
  readonly brokers: readonly string[]
  readonly topic: string
  readonly partitions: number
  readonly group: string
  /** A producer sends a few records to a partition so often. */
  readonly sendIntervalMs: number
  readonly commitIntervalMs: number
  /** A member stays for this time to twice this time. */
  readonly memberLifeMs: number
}

export interface Program {
  readonly name: string
  readonly command: readonly string[]
  /** undefined: it can run. */
  readonly whyMissing: string | undefined
}

/** Java and Python run the sources. Tests run in the root. */
const SOURCES = 'broker/test/chaos'

export const PROGRAMS: readonly Program[] = [
  {
    name: 'Java',
    command: ['java', ...QUICK_JVM, '-Xmx128m', '-cp', KAFKA_CLASS_PATH, `${SOURCES}/Program.java`],
    whyMissing: whyNoKafka(),
  },
  {
    name: 'librdkafka',
    command: [PEER_PYTHON, '-B', `${SOURCES}/librdkafka_program.py`],
    whyMissing: CONFLUENT.whyMissing,
  },
  {
    name: 'kafkajs',
    command: [process.execPath, join(import.meta.dirname, 'kafkajs-program.js')],
    whyMissing: undefined,
  },
]
