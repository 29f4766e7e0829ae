/** The cases of the workload `start`: the time until a client has consumed a first message. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { Answers } from '../../bench/answers.ts'
import { Latencies } from '../../bench/latencies.ts'
import type { Round } from '../../bench/measure.ts'
import { answerOf, BrokerProcess, type ProcessStatus } from './broker-process.ts'
import type { FirstMessage } from './first-message.ts'
import { MESSAGE, passMessage } from './kafkajs-message.ts'
import { AS_IT_COMES, KAFKA, statusOf } from './subjects.ts'
import type { BenchContext, Variant } from './workloads.ts'

export const RESIDENT = 'resident MB'

interface Started {
  readonly address: string
  /** By performance.now(). */
  readonly startedAt: number
  status(): Promise<ProcessStatus>
  close(): Promise<void>
}

export function starts({ directory, kafka }: BenchContext): Variant[] {
  const own = (bucket: 'default' | 'directory') => (): Promise<Started> =>
    BrokerProcess.start(directory, { bucket, groupInitialDelayMs: 0 }, undefined)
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

export function clusterStarts(): Variant[] {
  return [{ ...inThisProcess(), isBaseline: true }, inThisProcess('startCluster', ['cluster'])]
}

/** Counts from the start of the process. The client runs in the bench's process. */
function asProcess(variant: string, start: () => Promise<Started>): Variant {
  const run = async (): Promise<Round> => {
    const broker = await start()
    try {
      return await passMessage(broker.address, async value => {
        const elapsedMs = performance.now() - broker.startedAt
        const { residentBytes } = await broker.status()
        return roundOf(value, elapsedMs, { [RESIDENT]: residentBytes / 1e6 })
      })
    } finally {
      await broker.close()
    }
  }
  return { variant, unit: 'starts', run }
}

function inThisProcess(call = 'start', args: readonly string[] = []): Variant {
  const program = fileURLToPath(new URL('./first-message.js', import.meta.url))
  const run = async (): Promise<Round> => {
    const child = fork(program, args, { timeout: 60_000 })
    const exit = once(child, 'exit')
    const first = (await answerOf(child)) as FirstMessage
    await exit
    return roundOf(first.value, first.consumedMs, {
      'ms of start()': first.startedMs,
      'resident MB then': first.brokerBytes / 1e6,
      'at the end, with kafkajs': first.residentBytes / 1e6,
    })
  }
  return { variant: `Broker.${call}() to the first message consumed`, unit: 'starts', run }
}

function roundOf(value: string, elapsedMs: number, details: Record<string, number>): Round {
  const answers = new Answers()
  answers.expect(Number(value === MESSAGE), 1)
  const latencies = new Latencies()
  latencies.record(elapsedMs)
  return { operations: 1, elapsedMs, answers, latencies, details }
}
