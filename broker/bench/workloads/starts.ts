/** The cases of the workload `start`: the time until a client has consumed a first message. */

import { Answers } from '../../../bench/harness/answers.ts'
import { Child } from '../../../bench/harness/child.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { BrokerProcess, type ProcessStatus } from '../brokers/broker-process.ts'
import { AS_IT_COMES, KAFKA, statusOf } from '../brokers/subjects.ts'
import type { BenchContext, Variant } from '../context.ts'
import type { FirstMessage } from './first-message.ts'
import { MESSAGE, passMessage } from './kafkajs-message.ts'

interface Started {
  readonly address: string
  /** By performance.now(). */
  readonly startedAt: number
  status(): Promise<ProcessStatus>
  close(): Promise<void>
}

export function starts({ directory, kafka }: BenchContext): Variant[] {
  const own = (bucket: 'default' | 'directory') => (): Promise<Started> =>
    BrokerProcess.start({ directory }, { bucket, groupInitialDelayMs: 0 })
  const cases = [
    inThisProcess(),
    asProcess('a process, memory', own('default')),
    asProcess('a process, directory', own('directory')),
  ]
  if (kafka === undefined) return cases
  const startKafka = async (): Promise<Started> => {
    const started = await kafka.startNew()
    const { address, startedAt, pid } = started
    return { address, startedAt, status: () => statusOf(pid), close: () => started.close() }
  }
  return [...cases, { ...asProcess(`a process, ${AS_IT_COMES}`, startKafka), store: KAFKA }]
}

/** Counts from the start of the process. The client runs in the bench's process. */
function asProcess(variant: string, start: () => Promise<Started>): Variant {
  const run = async (): Promise<Round> => {
    const broker = await start()
    try {
      return await passMessage(broker.address, async value => {
        const elapsedMs = performance.now() - broker.startedAt
        const { residentBytes } = await broker.status()
        return roundOf(value, elapsedMs, { 'resident MB': residentBytes / 1e6 })
      })
    } finally {
      await broker.close()
    }
  }
  return { variant, unit: 'starts', run }
}

function inThisProcess(): Variant {
  const program = new URL('./first-message.js', import.meta.url)
  const run = async (): Promise<Round> => {
    const first = await Child.run<FirstMessage>(program, {})
    return roundOf(first.value, first.consumedMs, {
      'ms of start()': first.startedMs,
      'resident MB then': first.brokerBytes / 1e6,
      'at the end, with kafkajs': first.residentBytes / 1e6,
    })
  }
  return { variant: 'Broker.start() in a running process', unit: 'starts', run }
}

function roundOf(value: string, elapsedMs: number, details: Record<string, number>): Round {
  const answers = new Answers()
  answers.expect(Number(value === MESSAGE), 1)

  return { operations: 1, elapsedMs, answers, details }
}
