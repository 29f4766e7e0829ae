/**
 * The real clients of a chaos run. Each is a program with an idempotent producer, a plain one, and
 * two members of a group, which leave and join again now and then. It gets ProgramSettings as JSON
 * in its argument, and prints its operations as events (history/events.ts), one line of JSON each.
 * When its stdin ends, it finishes what it has begun, and ends.
 *
 * Java and librdkafka have a second program, which gets LoopSettings: a member of a
 * consume-transform-produce loop. For each input it writes the value "output" with a new key to each
 * output topic. It aborts some transactions, and prints history/transaction-events.ts.
 */
import { join } from 'node:path'
import { CONFLUENT, JAVA, javaProgram, PEER_PYTHON } from '../clients/peers/peer-clients.ts'

/** consumer: the protocol of KIP-848. */
export type GroupProtocol = 'classic' | 'consumer'

export interface ProgramSettings {
  /** Its producers are "NAME idempotent" and "NAME retrying". */
  readonly name: string
  readonly brokers: readonly string[]
  readonly topic: string
  readonly partitions: number
  readonly group: string
  /** kafkajs has only the classic one. */
  readonly groupProtocol: GroupProtocol
  /** A producer sends a few records to a partition so often. */
  readonly sendIntervalMs: number
  readonly commitIntervalMs: number
  /** A member stays for this time to twice this time. */
  readonly memberLifeMs: number
}

export interface LoopSettings
  extends Pick<ProgramSettings, 'name' | 'brokers' | 'group' | 'groupProtocol'> {
  /** Tells the transactions of this process from those of its predecessors. */
  readonly life: number
  readonly input: string
  readonly outputs: readonly string[]
  readonly transactionalId: string
  readonly timeoutMs: number
  /** A transaction stays open for about this time. */
  readonly intervalMs: number
}

export interface Program {
  readonly name: string
  readonly command: readonly string[]
  readonly loopCommand?: readonly string[]
  /** undefined: it can run. */
  readonly whyMissing: string | undefined
}

/** Python runs the sources. Tests run in the root. */
const SOURCES = 'broker/test/chaos'
const JVM = ['-Xmx128m']

export const PROGRAMS: readonly Program[] = [
  {
    name: 'Java',
    command: javaProgram('Program', JVM),
    loopCommand: javaProgram('Loop', JVM),
    whyMissing: JAVA.whyMissing,
  },
  {
    name: 'librdkafka',
    command: [PEER_PYTHON, '-B', `${SOURCES}/librdkafka_program.py`],
    loopCommand: [PEER_PYTHON, '-B', `${SOURCES}/librdkafka_loop.py`],
    whyMissing: CONFLUENT.whyMissing,
  },
  {
    name: 'kafkajs',
    command: [process.execPath, join(import.meta.dirname, 'kafkajs-program.js')],
    whyMissing: undefined,
  },
]
