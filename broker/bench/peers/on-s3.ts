/**
 * The workloads beside Tansu. Both brokers keep their data on one S3 server, and get the same load:
 * messages of 1 KiB to 16 partitions, with a connection for each partition.
 *
 * - produce, backlog: a broker serves all rounds, after one that warms it. Each round has a new
 *   topic. This project's broker runs without its cache of the newest records; Tansu has none.
 * - requests: the same load through a proxy that counts. Nothing is timed.
 */
import { randomUUID } from 'node:crypto'
import type { Answers } from '../../../bench/harness/answers.ts'
import type { Case, Round } from '../../../bench/harness/measure.ts'
import type { Run } from '../../../bench/harness/suite.ts'
import { FaultProxy, type ProxiedRequest } from '../../../test/s3/fault-proxy.ts'
import { BUCKET, s3Options } from '../../../test/s3/s3-server.ts'
import { createTopic } from '../../test/support/wire-client.ts'
import { BrokerProcess } from '../brokers/broker-process.ts'
import { LARGE, type LoadResult, NO_TAIL_CACHE, type Topic } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import { findPeer, PeerProcess, type Served } from './peer-process.ts'

const PARTITIONS = 16
/** Tansu sleeps for the rest of a fetch's wait, also when it has records. */
const WAIT_MS = 5

interface Load {
  readonly variant: string
  readonly batchMessages: number
  readonly batches: number
  readonly inFlight: number
}

/** Large batches, and those of the default size of Java's producer. */
const LOADS: readonly Load[] = [
  { variant: 'batches of 1 MB', batchMessages: LARGE.batchMessages, batches: 192, inFlight: 64 },
  { variant: 'batches of 16 kB', batchMessages: 16, batches: 1280, inFlight: 5 * PARTITIONS },
]

interface Contender {
  /** Absent: this project's broker. */
  readonly store?: string
  /** The end of its cases' names. */
  readonly ending?: string
  start(endpoint: string): Promise<Served>
}

/** @param endpoint of a server that has BUCKET */
export async function measureOnS3(run: Run, endpoint: string): Promise<void> {
  const contenders: Contender[] = [
    { start: endpoint => startOwn(run, endpoint) },
    // Tansu uploads each batch at once, which is quicker and takes more puts.
    { ending: ', interval 0', start: endpoint => startOwn(run, endpoint, { uploadIntervalMs: 0 }) },
  ]
  if (findPeer(run, 'tansu', 'storage in S3, defaults')) {
    contenders.push({ store: 'tansu', start: startTansu })
  }
  const loads = run.isSmall ? LOADS.map(load => ({ ...load, batches: PARTITIONS })) : LOADS
  if (run.wants('produce') || run.wants('backlog')) await time(run, contenders, loads, endpoint)
  for (const load of run.wants('requests') ? loads : []) {
    await run.measure(...contenders.map(one => requestsCase(one, load, endpoint)))
  }
}

function startOwn(run: Run, endpoint: string, options: object = {}): Promise<Served> {
  const metastore = { objectStore: `s3://${BUCKET}/${randomUUID()}`, s3: s3Options(endpoint) }
  return BrokerProcess.start(run, { ...NO_TAIL_CACHE, ...options, bucket: 'directory', metastore })
}

function startTansu(endpoint: string): Promise<Served> {
  const argsOf = (port: number): string[] => [
    ...['broker', '--cluster-id', randomUUID(), '--storage-engine', `s3://${BUCKET}/`],
    ...['--listener-url', `tcp://127.0.0.1:${port}`],
    ...['--advertised-listener-url', `tcp://127.0.0.1:${port}`],
  ]
  return PeerProcess.start('tansu', argsOf, {
    ...{ AWS_ENDPOINT: endpoint, AWS_ALLOW_HTTP: 'true', AWS_DEFAULT_REGION: 'us-east-1' },
    ...{ AWS_ACCESS_KEY_ID: 'testkey', AWS_SECRET_ACCESS_KEY: 'testsecret' },
    AWS_EC2_METADATA_DISABLED: 'true',
  })
}

async function time(
  run: Run,
  contenders: readonly Contender[],
  loads: readonly Load[],
  endpoint: string,
): Promise<void> {
  const brokers: Served[] = []
  try {
    for (const { start } of contenders) brokers.push(await start(endpoint))
    for (const load of loads) {
      for (const broker of brokers) {
        const topic = await newTopic(broker)
        await produce(topic, load)
        await consume(topic, load)
      }
    }
    for (const workload of ['produce', 'backlog'].filter(run.wants)) {
      for (const load of loads) {
        await run.measure(
          ...contenders.map((one, at) => timedCase(workload, one, brokers[at], load)),
        )
      }
    }
  } finally {
    for (const broker of brokers) await broker[Symbol.asyncDispose]()
  }
}

function timedCase(
  workload: string,
  { store, ending = '' }: Contender,
  broker: Served,
  load: Load,
): Case {
  const step = workload === 'produce' ? produce : consume
  let topic: Topic
  return {
    ...{ workload, store, variant: load.variant + ending },
    ...{ unit: 'messages', operationBytes: LARGE.messageBytes },
    async prepare() {
      topic = await newTopic(broker)
      if (step === consume) await produce(topic, load)
    },
    async run(answers): Promise<Round> {
      const before = await broker.status()
      const { messages, elapsedMs } = await step(topic, load)
      const { cpuMs, peakResidentBytes } = await broker.status()
      // Not by the partitions' ends: Tansu names the first offset of the last batch, plus one.
      answers.expect(messages, load.batches * load.batchMessages)
      return {
        ...{ operations: messages, elapsedMs },
        details: { 'CPU us each': ((cpuMs - before.cpuMs) * 1000) / messages },
        maxima: { 'peak resident MB': peakResidentBytes / 1e6 },
      }
    },
  }
}

function requestsCase(
  { store, ending = '', start }: Contender,
  load: Load,
  endpoint: string,
): Case {
  const run = async (answers: Answers): Promise<Round> => {
    const proxy = await FaultProxy.listen(endpoint)
    try {
      await using broker = await start(proxy.endpoint)
      const topic = await newTopic(broker)
      const details: Record<string, number> = {}
      for (const step of [produce, consume]) {
        proxy.requests.length = 0
        const { messages } = await step(topic, load)
        answers.expect(messages, load.batches * load.batchMessages)
        const gigabytes = (messages * LARGE.messageBytes) / 1e9
        for (const request of proxy.requests) {
          const name = `${kindOf(request)} to ${step.name}`
          details[name] = (details[name] ?? 0) + 1 / gigabytes
        }
      }
      return { operations: 1, elapsedMs: performance.now() - broker.startedAt, details }
    } finally {
      await proxy.close()
    }
  }
  return { workload: 'requests', store, variant: load.variant + ending, roundCount: 1, run }
}

/** As S3 bills them: a HEAD as a get, and each part of an upload as a put. */
function kindOf({ method, url }: ProxiedRequest): string {
  if (url.includes('list-type=')) return 'lists'
  return method === 'GET' || method === 'HEAD' ? 'gets' : 'puts'
}

async function newTopic({ address }: Served): Promise<Topic> {
  const topic = randomUUID()
  await createTopic(address, topic, PARTITIONS)
  return { address, topic, partitions: PARTITIONS }
}

function produce(topic: Topic, { batches, batchMessages, inFlight }: Load): Promise<LoadResult> {
  const sizes = { messages: batches * batchMessages, batchMessages, inFlight }
  return ownGenerator.produce({ ...LARGE, ...topic, ...sizes, connections: PARTITIONS })
}

function consume(topic: Topic, { batches, batchMessages }: Load): Promise<LoadResult> {
  return ownGenerator.consume({ ...topic, messages: batches * batchMessages, maxWaitMs: WAIT_MS })
}
