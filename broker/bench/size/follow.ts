/**
 * The workload `follow`: one consumer waits for all partitions, and a producer sends one record of
 * 100 bytes at a time, each to another partition. The bytes are those of the consumer's connection.
 * The CPU times include the Produce, which costs the same in all cases of a broker.
 *
 * The broker's bucket is in memory and Kafka does not sync, so neither waits for a disk.
 */
import type { Answers } from '../../../bench/harness/answers.ts'
import type { Case, Round } from '../../../bench/harness/measure.ts'
import type { Run } from '../../../bench/harness/suite.ts'
import { atMost, BASELINE } from '../../../bench/harness/targets.ts'
import { APIS, type RequestOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { complete } from '../../src/protocol/sketch.ts'
import { batchBytes } from '../../test/batches.ts'
import { until, WireClient, withClient } from '../../test/support/wire-client.ts'
import { check, produceBatch } from '../../test/support/wire-records.ts'
import { BrokerProcess, type ProcessStatus } from '../brokers/broker-process.ts'
import { KAFKA, type KafkaPeer, statusOf } from '../brokers/subjects.ts'
import { createAll, metadataOfAll, type Shape } from '../clients/wide-topics.ts'

export const WIRE_BYTES = 'bytes on the wire'
export const CPU_MS = 'CPU ms'
export const MAIN_MS = 'on the main thread'
const VERSION = 16
/** A prime, so that successive records go to different topics. */
const STRIDE = 7919

type Request = RequestOf<'Fetch'>

interface Subject {
  readonly store?: string
  readonly address: string
  status(): Promise<ProcessStatus>
}

interface Place {
  readonly name: string
  readonly topicId: string
  readonly wanted: Request['topics'][number]['partitions'][number]
}

export async function follow(run: Run, shapes: Shape[], peer?: KafkaPeer): Promise<void> {
  await using kafka = await peer?.startNew()
  const brokers: BrokerProcess[] = []
  const cases: Case[] = []
  try {
    // Kafka has the topics of the largest shape, and a case reads the first ones.
    if (kafka !== undefined) await createAll(kafka.address, shapes[shapes.length - 1])
    const theirs = kafka && {
      store: KAFKA,
      address: kafka.address,
      status: () => statusOf(kafka.pid),
    }
    const kafkaPlaces = theirs && (await placesOf(theirs, shapes[shapes.length - 1]))
    for (const shape of shapes) {
      const settings = { bucket: 'memory', upkeep: { intervalMs: 3_600_000 } } as const
      const broker = await BrokerProcess.start(run, settings)
      brokers.push(broker)
      await createAll(broker.address, shape)
      const places = await placesOf(broker, shape)
      const isFirst = shape === shapes[0]
      const growth = isFirst ? [] : [{ ...atMost(MAIN_MS, 2), beside: BASELINE }]
      const targets = [atMost(WIRE_BYTES, 1000), ...growth]
      cases.push({ ...caseOf(run, broker, places, true), isBaseline: isFirst, targets })
      cases.push(caseOf(run, broker, places, false))
      if (theirs === undefined || kafkaPlaces === undefined) continue
      const some = kafkaPlaces.slice(0, places.length)
      cases.push(caseOf(run, theirs, some, true), caseOf(run, theirs, some, false))
    }
    await run.measure(...cases)
  } finally {
    for (const broker of brokers) await broker.close()
  }
}

async function placesOf({ address }: Subject, shape: Shape): Promise<Place[]> {
  let places: Place[] = []
  await until('all partitions have their leader', async () => {
    const { topics } = await withClient(address, metadataOfAll)
    const led = topics.flatMap(({ name, topicId, partitions }) =>
      partitions.filter(({ leaderId }) => leaderId >= 0).map(one => ({ name, topicId, ...one })),
    )
    places = led.map(({ name, topicId, partitionIndex: partition }) => {
      const unset = { currentLeaderEpoch: -1, lastFetchedEpoch: -1, logStartOffset: -1 }
      const wanted = { partition, fetchOffset: 0, partitionMaxBytes: 1024 * 1024, ...unset }
      return { name: name as string, topicId, wanted }
    })
    return places.length === shape.topics * shape.partitions
  })
  // Kafka lists a leader before it has made the partition.
  await until('all partitions can be read', async () => {
    const request = requestOf(places, { maxWaitMs: 0 })
    const answer = await withClient(address, client => client.call('Fetch', VERSION, request))
    return answer.responses.every(one => one.partitions.every(({ errorCode }) => !errorCode))
  })
  return places
}

function requestOf(places: readonly Place[], fields: Partial<Request>): Request {
  const topics: Request['topics'] = []
  for (const { topicId, wanted } of places) {
    if (topics.at(-1)?.topicId !== topicId) topics.push({ topic: '', topicId, partitions: [] })
    topics[topics.length - 1].partitions.push(wanted)
  }
  const limits = { maxWaitMs: 10_000, minBytes: 1, maxBytes: 50 * 1024 * 1024 }
  return { ...complete<Request>(APIS.Fetch.request.fields, limits), topics, ...fields }
}

function caseOf({ isSmall }: Run, subject: Subject, places: Place[], hasSession: boolean): Case {
  // A fetch that walks all partitions takes milliseconds.
  const isCheap = hasSession && subject.store === undefined
  const records = isSmall ? 3 : isCheap ? 2000 : 400_000 / places.length
  return {
    workload: 'follow',
    store: subject.store,
    variant: `${places.length} partitions, ${hasSession ? 'with' : 'without'} a session`,
    unit: 'records',
    roundCount: isSmall ? 1 : 3,
    run: answers => round(subject, places, hasSession, records, answers),
  }
}

async function round(
  subject: Subject,
  places: readonly Place[],
  hasSession: boolean,
  records: number,
  answers: Answers,
): Promise<Round> {
  using consumer = await WireClient.connect(subject.address)
  using producer = await WireClient.connect(subject.address)
  const batch = batchBytes({ values: ['x'.repeat(100)], timestamps: [Date.now()] })
  let session = { sessionId: 0, sessionEpoch: hasSession ? 0 : -1 }
  let moved: Place[] = []
  const pass = async (index: number): Promise<void> => {
    const place = places[(index * STRIDE) % places.length]
    const named = session.sessionId === 0 ? places : moved
    const fetching = consumer.call('Fetch', VERSION, requestOf(named, session))
    check((await produceBatch(producer, place.name, place.wanted.partition, batch)).errorCode)
    const { errorCode, sessionId, responses } = await fetching
    check(errorCode)
    const outcomes = responses.flatMap(({ partitions }) => partitions)
    answers.expect(outcomes.filter(one => one.errorCode !== ERROR.NONE).length, 0)
    answers.expect(Buffer.concat(outcomes.flatMap(one => one.records)).length, batch.length)
    if (sessionId !== 0) session = { sessionId, sessionEpoch: session.sessionEpoch + 1 }
    place.wanted.fetchOffset++
    moved = [place]
  }
  const warmUps = Math.ceil(records / 2)
  for (let i = 0; i < warmUps; i++) await pass(i)
  const [before, bytesBefore, startedAt] = [
    await subject.status(),
    consumer.wireBytes,
    performance.now(),
  ]
  for (let i = 0; i < records; i++) await pass(warmUps + i)
  const elapsedMs = performance.now() - startedAt
  const after = await subject.status()
  const mainMs = (after.mainCpuMs ?? 0) - (before.mainCpuMs ?? 0)
  const details = {
    [WIRE_BYTES]: (consumer.wireBytes - bytesBefore) / records,
    [CPU_MS]: (after.cpuMs - before.cpuMs) / records,
    ...(mainMs > 0 && { [MAIN_MS]: mainMs / records }),
  }
  return { operations: records, elapsedMs, details }
}
