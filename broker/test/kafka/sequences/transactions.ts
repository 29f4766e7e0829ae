/**
 * Two producers write transactions to the same partitions and the same group, in the older protocol
 * or in that of KIP-890. No deadline passes. Readers and tools look on between their steps.
 */
import { ERROR } from '../../../src/protocol/errors.ts'
import type { Run, Sequence } from '../run.ts'
import { createTopic, several, type Topic, takeSteps } from './common.ts'
import { fetchRequest, TIME } from './records.ts'
import { Transactor } from './transactor.ts'

const STATES = ['Empty', 'Ongoing', 'CompleteCommit', 'CompleteAbort', 'Dead', 'ongoing', 'other']

/** @param isNew the protocol is that of KIP-890 */
export function transactions(isNew: boolean): Sequence {
  return async run => {
    const { dice } = run
    const topic = await createTopic(run, 'topic', 2)
    const producers = ['a', 'b'].map(name => new Transactor(run, name, topic, isNew))
    for (const producer of producers) await producer.init()
    const step = (act: (producer: Transactor) => Promise<unknown>) => () =>
      act(dice.pick(producers))
    const onlooker = new Onlooker(run, topic, producers)
    await takeSteps(run, 170, [
      [12, step(producer => producer.write(dice.below(2)))],
      [4, step(producer => producer.commitOffset(dice.below(2), dice.below(100)))],
      [8, step(producer => producer.end(dice.chance(55)))],
      [3, step(producer => initAgain(run, producer))],
      [3, step(producer => writeWrongly(run, producer))],
      [6, step(producer => askWrongly(run, producer, topic))],
      [5, () => onlooker.fetch()],
      [2, () => onlooker.listOffsets()],
      [3, () => onlooker.fetchOffsets()],
      [3, () => onlooker.describeProducers()],
      [3, () => onlooker.describeTransactions()],
      [3, () => onlooker.listTransactions()],
    ])
    for (const producer of producers) await producer.end(true)
    for (const isolationLevel of [0, 1]) {
      await run.ask('Fetch', { ...fetchRequest(topic, {}, { partition: 1 }), isolationLevel })
    }
  }
}

async function initAgain(run: Run, producer: Transactor): Promise<void> {
  const { dice } = run
  if (producer.isOngoing && dice.chance(60)) {
    // A successor fences the transaction. After two requests, both brokers have the same epoch.
    for (let i = 0; i < 2; i++) await producer.init()
    return
  }
  if (producer.isOngoing) await producer.end(dice.chance(50))
  const { producerId, producerEpoch } = producer.identity
  const own = { producerId, producerEpoch }
  const variants = [
    ...[
      {},
      own,
      own,
      { ...own, producerEpoch: producerEpoch + 2 },
      { ...own, producerId: 2 ** 40 },
    ],
    ...[{ transactionTimeoutMs: 0 }, { transactionTimeoutMs: 2 ** 30 }],
  ]
  const request = dice.pick(variants)
  // A repeated request must not raise the epoch again.
  for (let i = dice.whole(1, 2); i > 0; i--) await producer.init(request)
}

/** A batch that is repeated, leaves a gap, has another epoch, or is outside the transaction. */
async function writeWrongly(run: Run, producer: Transactor): Promise<void> {
  const { dice } = run
  const partition = dice.below(2)
  const { producerEpoch } = producer.identity
  if (!producer.isNew && !producer.has(partition)) {
    await producer.send(partition)
    return
  }
  const baseSequence = await producer.write(partition)
  const faults = [
    { baseSequence },
    { baseSequence: baseSequence + 5 },
    { producerEpoch: Math.max(0, producerEpoch - 1), baseSequence },
    { isTransactional: false },
  ]
  await producer.send(partition, dice.pick(faults))
}

/** A request that names another id or epoch, or a partition that does not exist. */
async function askWrongly(run: Run, producer: Transactor, { name }: Topic): Promise<void> {
  const { dice } = run
  const { identity } = producer
  const wrong = dice.pick([
    { transactionalId: run.name('unknown') },
    { producerId: 2 ** 40 },
    { producerEpoch: identity.producerEpoch + 2 },
    ...(identity.producerEpoch < 2 ? [] : [{ producerEpoch: identity.producerEpoch - 2 }]),
  ])
  const unknown = dice.pick([
    { name, partitions: [0, 2] },
    { name: run.name('missing'), partitions: [0] },
  ])
  await dice.pick([
    () => producer.addPartitions([{ name, partitions: [0, 1] }], wrong),
    () => producer.addPartitions([unknown]),
    () => run.ask('AddOffsetsToTxn', { ...identity, ...wrong, groupId: producer.groupId }),
    // Kafka checks the transactional id only with the first offset of a transaction.
    () => producer.sendOffset(0, 1, producer.has('group') ? { producerId: 2 ** 40 } : wrong),
    () => producer.sendOffset(2, 1, wrong),
    () => producer.end(dice.chance(50), wrong),
  ])()
}

class Onlooker {
  readonly #run: Run
  readonly #topic: Topic
  readonly #producers: readonly Transactor[]
  /** By partition: the end that Fetch has told last. */
  readonly #ends = [0, 0]

  constructor(run: Run, topic: Topic, producers: readonly Transactor[]) {
    this.#run = run
    this.#topic = topic
    this.#producers = producers
  }

  async fetch(): Promise<void> {
    const { dice } = this.#run
    const partition = dice.below(2)
    const fetchOffset = dice.whole(0, this.#ends[partition])
    const request = fetchRequest(this.#topic, { partition, fetchOffset })
    const answer = await this.#run.ask('Fetch', {
      ...request,
      isolationLevel: dice.pick([0, 1, 1]),
    })
    const outcome = answer?.responses[0].partitions[0]
    if (outcome?.errorCode === ERROR.NONE) this.#ends[partition] = outcome.highWatermark
  }

  listOffsets(): Promise<unknown> {
    const { dice } = this.#run
    const timestamp = dice.pick([TIME.LATEST, TIME.LATEST, TIME.EARLIEST, 0])
    const partitions = [0, 1].map(partitionIndex => ({ partitionIndex, timestamp }))
    const topics = [{ name: this.#topic.name, partitions }]
    return this.#run.ask('ListOffsets', { replicaId: -1, isolationLevel: dice.below(2), topics })
  }

  fetchOffsets(): Promise<unknown> {
    const { dice } = this.#run
    const topics = dice.chance(25) ? null : [{ name: this.#topic.name, partitionIndexes: [0, 1] }]
    const group = { groupId: this.#producers[0].groupId, topics }
    const request = { ...group, groups: [group], requireStable: dice.chance(70) }
    return this.#run.ask('OffsetFetch', request, { from: dice.pick([0, 7]) })
  }

  describeProducers(): Promise<unknown> {
    const { dice } = this.#run
    const { name } = this.#topic
    const topics = several(dice, [name, name, name, this.#run.name('missing'), 'no name'], 2).map(
      name => ({ name, partitionIndexes: several(dice, [0, 0, 1, 1, 2]) }),
    )
    return this.#run.ask('DescribeProducers', { topics })
  }

  describeTransactions(): Promise<unknown> {
    const ids = this.#producers.map(({ identity }) => identity.transactionalId)
    const transactionalIds = several(this.#run.dice, [...ids, ...ids, this.#run.name('no'), ''])
    return this.#run.ask('DescribeTransactions', { transactionalIds })
  }

  listTransactions(): Promise<unknown> {
    const { dice } = this.#run
    const ids = this.#producers.map(({ identity }) => identity.producerId)
    return this.#run.ask('ListTransactions', {
      stateFilters: dice.chance(50) ? [] : dice.some(STATES),
      producerIdFilters: dice.chance(60) ? [] : dice.some([...ids, 2 ** 40]),
      durationFilter: dice.pick([-1, -1, 3_600_000]),
    })
  }
}
