/**
 * The workloads of transactions.
 *
 * - txn, txn-older: transactions of one message, one after the other; `txn` by KIP-890.
 *   Kafka answers a commit before its markers are written, and the broker afterwards.
 * - txn-produce: full batches in transactions of 100 ms, against the same producer without them.
 * - txn-commit: the time of EndTxn on simulated S3, against the p50 of a Produce beside it.
 * - txn-consume: both isolation levels read the cache in turns. Rates count what the consumer gets.
 */

import { crc32c } from '@node-rs/crc32'
import { Answers } from '../../../bench/harness/answers.ts'
import { inTurns } from '../../../bench/harness/in-turns.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { median, msOf } from '../../../bench/harness/statistics.ts'
import { atLeast, atMost, BASELINE } from '../../../bench/harness/targets.ts'
import { batchBytesAt, lastOffsetAt } from '../../src/protocol/record-batch.ts'
import { batchBytes } from '../../test/batches.ts'
import { countMessages, type WireClient, withClient } from '../../test/support/wire-client.ts'
import { check, fetchFrom } from '../../test/support/wire-records.ts'
import { ownBroker, type Running, type Subject } from '../brokers/subjects.ts'
import { LARGE, PACED, SINGLE } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import { type Protocol, TransactionalProducer } from '../clients/transactional-producer.ts'
import type { BenchContext, Variant } from '../context.ts'

const PARTITIONS = Array.from({ length: 16 }, (_, partition) => partition)
const TRANSACTION_MS = 100
const IS_CONTROL = 0x20

function batchOf(messages: number, messageBytes: number): Buffer {
  const timestamps = new Array<number>(messages).fill(Date.now())
  return batchBytes({ timestamps, value: Buffer.alloc(messageBytes, 'waymark ') })
}

function caseOn(
  subject: Subject,
  variant: string,
  unit: string,
  run: (broker: Running, answers: Answers) => Promise<Round>,
): Variant {
  return {
    store: subject.store,
    variant: `${variant}, ${subject.name}`,
    unit,
    async run(answers) {
      const broker = await subject.open()
      try {
        return await run(broker, answers)
      } finally {
        await broker.close(true)
      }
    },
  }
}

/** Repeats `work` for so long, and at least once. @returns the time that it took */
async function repeatFor(durationMs: number, work: () => Promise<void>): Promise<number> {
  const startedAt = performance.now()
  do await work()
  while (performance.now() < startedAt + durationMs)
  return performance.now() - startedAt
}

/** A producer commits one transaction of one record after the other. */
export function small(context: BenchContext, protocol: Protocol): Variant[] {
  const batch = batchOf(1, SINGLE.messageBytes)
  const load = async (address: string, topic: string, answers: Answers): Promise<Round> => {
    using producer = await TransactionalProducer.open(address, topic, protocol)
    const send = (): Promise<void> => producer.begin([0]).then(() => producer.send(0, batch))
    const latenciesMs: number[] = []
    const elapsedMs = await repeatFor(context.isSmall ? 0 : 2000, async () => {
      latenciesMs.push(await msOf(() => send().then(() => producer.end(true))))
    })
    // Apache Kafka writes a marker after its answer, and before it takes the next batch.
    await send()
    answers.expect(await countMessages(address, topic), 2 * latenciesMs.length + 1)
    return { operations: latenciesMs.length, elapsedMs, latenciesMs }
  }
  const [inMemory, ...others] = [
    ownBroker(context, 'memory', { bucket: 'memory' }),
    ownBroker(context, 'directory', { bucket: 'directory' }),
    ...(context.kafka?.subjects().slice(0, 1) ?? []),
  ].map(on =>
    caseOn(on, protocol, 'transactions', async (broker, answers) => {
      await load(broker.address, await broker.newTopic('warm-up', 1), answers)
      return await load(broker.address, await broker.newTopic('measured', 1), answers)
    }),
  )
  return [{ ...inMemory, targets: [{ must: 100 }] }, ...others]
}

/** One producer keeps a large batch in flight for each partition. */
export function produce(context: BenchContext): Variant[] {
  const batchMessages = context.isSmall ? 1 : LARGE.batchMessages / 4
  const batch = batchOf(batchMessages, LARGE.messageBytes)
  const load = async (broker: Running, topic: string, protocol: Protocol): Promise<Round> => {
    using producer = await TransactionalProducer.open(broker.address, topic, protocol)
    const durationMs = context.isSmall ? 0 : 1500
    const isPlain = protocol === 'idempotent'
    let [operations, markers] = [0, 0]
    const fill = (partition: number): Promise<number> =>
      repeatFor(isPlain ? durationMs : Math.min(durationMs, TRANSACTION_MS), async () => {
        await producer.send(partition, batch)
        operations += batchMessages
      })
    const elapsedMs = await repeatFor(durationMs, async () => {
      await producer.begin(PARTITIONS)
      await Promise.all(PARTITIONS.map(fill))
      await producer.end(true)
      if (!isPlain) markers += PARTITIONS.length
    })
    const answers = new Answers()
    answers.expect(await countMessages(broker.address, topic), operations + markers)
    return { operations, elapsedMs, answers }
  }
  return (['idempotent', 'KIP-890', 'older protocol'] as const).map(protocol => {
    const isBaseline = protocol === 'idempotent'
    const on = ownBroker(context, 'memory', { bucket: 'memory' })
    const variant = caseOn(on, `1 KiB, ${protocol}`, 'messages', async broker => {
      await load(broker, await broker.newTopic('warm-up', PARTITIONS.length), protocol)
      return await load(broker, await broker.newTopic('measured', PARTITIONS.length), protocol)
    })
    const targets = isBaseline ? undefined : [{ beside: BASELINE, must: 0.8 }]
    return { ...variant, operationBytes: LARGE.messageBytes, isBaseline, targets }
  })
}

/** Commits beside a steady flow of plain messages, whose latency is the measure. */
export function commit(context: BenchContext): Variant[] {
  const run = async (broker: Running, answers: Answers): Promise<Round> => {
    const { address } = broker
    const flowing = await broker.newTopic('warm-up', PARTITIONS.length)
    // With one partition a commit would not wait for its decision to reach the bucket.
    const topic = await broker.newTopic('measured', 2)
    using producer = await TransactionalProducer.open(address, topic, 'KIP-890')
    const batch = batchOf(1, SINGLE.messageBytes)
    const latenciesMs: number[] = []
    const durationMs = context.isSmall ? 0 : 10_000
    const [plain, elapsedMs] = await Promise.all([
      ownGenerator.produce({
        ...{ ...PACED, address, topic: flowing, partitions: PARTITIONS.length },
        messages: Math.max(16, durationMs),
      }),
      repeatFor(durationMs, async () => {
        await Promise.all([producer.send(0, batch), producer.send(1, batch)])
        latenciesMs.push(await msOf(() => producer.end(true)))
      }),
    ])
    const [commitMs, produceMs] = [latenciesMs, plain.latenciesMs].map(median)
    const details = { 'ms p50 of a produce': produceMs, 'times as long': commitMs / produceMs }
    answers.expect(await countMessages(address, topic), 4 * latenciesMs.length)
    return { operations: latenciesMs.length, elapsedMs, latenciesMs, details }
  }
  const on = ownBroker(context, 'S3', { bucket: 'far' })
  const targets = [atMost('times as long', 2.5)]
  return [{ ...caseOn(on, 'of 2 partitions', 'commits', run), targets }]
}

/** Reads the same log from the tail cache with both isolation levels, in turns. */
export function consume(context: BenchContext): Variant[] {
  const [transactions, batchMessages, turns] = context.isSmall ? [10, 1, 1] : [100, 128, 15]
  const batch = batchOf(batchMessages, LARGE.messageBytes)
  const run = async (broker: Running, aborted: number): Promise<Round> => {
    const topic = await broker.newTopic('measured', PARTITIONS.length)
    using producer = await TransactionalProducer.open(broker.address, topic, 'KIP-890')
    for (let i = 0; i < transactions; i++) {
      await Promise.all(PARTITIONS.map(partition => producer.send(partition, batch)))
      await producer.end(i % 10 >= aborted)
    }
    const all = transactions * PARTITIONS.length * batchMessages
    const messages = [all, (all * (10 - aborted)) / 10]
    const answers = new Answers()
    const end = transactions * (batchMessages + 1)
    const turnsMs = await withClient(broker.address, client => {
      const timeOf = (level: number): Promise<number> =>
        msOf(async () => answers.expect(await readTo(client, topic, end, level), messages[level]))
      return inTurns(turns, [() => timeOf(0), () => timeOf(1)])
    })
    // The median turn counts: in a sum, one slow turn would hide a difference of a twentieth.
    const timesMs = turnsMs.map(side => turns * median(side))
    const ratio = messages[1] / timesMs[1] / (messages[0] / timesMs[0])
    const details = { 'of read_uncommitted': ratio }
    return { operations: turns * messages[1], elapsedMs: timesMs[1], answers, details }
  }
  const on = ownBroker(context, 'memory', { bucket: 'memory', cacheBytesMax: 1024 ** 3 })
  const caseOf = (name: string, aborted: number, must: number): Variant => ({
    ...caseOn(on, `1 KiB, ${name}`, 'messages', broker => run(broker, aborted)),
    ...{ operationBytes: LARGE.messageBytes, targets: [atLeast('of read_uncommitted', must)] },
  })
  return [caseOf('no aborts', 0, 0.95), caseOf('a tenth aborted', 1, 0.7)]
}

/** Reads each partition up to `end`, and checks each checksum. @returns the number of messages */
async function readTo(
  client: WireClient,
  topic: string,
  end: number,
  isolationLevel: number,
): Promise<number> {
  const offsets = PARTITIONS.map(() => 0)
  let messages = 0
  while (offsets.some(offset => offset < end)) {
    for (const answer of await fetchFrom(client, topic, offsets, isolationLevel)) {
      check(answer.errorCode)
      const bytes = (answer.records[0] as Buffer | undefined) ?? Buffer.alloc(0)
      for (let at = 0; at < bytes.length; at += batchBytesAt(bytes, at)) {
        const batch = bytes.subarray(at, at + batchBytesAt(bytes, at))
        if (crc32c(batch.subarray(21)) !== batch.readUInt32BE(17)) throw new Error('a bad checksum')
        if ((batch.readInt16BE(21) & IS_CONTROL) === 0) messages += batch.readInt32BE(57)
        offsets[answer.partitionIndex] = lastOffsetAt(batch, 0) + 1
      }
    }
  }
  return messages
}
