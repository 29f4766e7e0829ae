/** Records are produced, fetched, looked up and deleted, in topics of several kinds. */
import { setTimeout as sleep } from 'node:timers/promises'
import { batchBytes, type NewBatch } from '../../batches.ts'
import type { Run, Sending } from '../run.ts'
import type { Request } from '../wire.ts'
import { anyBatch, anyTime, MINUTE_MS, ODD_BATCHES, OLDEST, ZSTD } from './batches.ts'
import {
  type Configs,
  createTopic,
  several,
  TIMEOUT_MS,
  type Topic,
  takeSteps,
  UNKNOWN_ID,
} from './common.ts'
import { Producers } from './producers.ts'

export const TIME = { LATEST: -1, EARLIEST: -2, GREATEST: -3, EARLIEST_LOCAL: -4 } as const
const MB = 1_000_000

const KINDS: Readonly<Record<string, Configs>> = {
  stamped: { 'message.timestamp.type': 'LogAppendTime' },
  compacted: { 'cleanup.policy': 'compact' },
  strict: {
    'max.message.bytes': '300',
    'max.decompressed.message.bytes': '100',
    'message.timestamp.before.max.ms': String(270 * MINUTE_MS),
    'message.timestamp.after.max.ms': String(MINUTE_MS),
  },
}

/** A partition, which need not exist, and what the answers have told of it. */
interface Place {
  readonly topic: Topic
  readonly index: number
  readonly producers: Producers
  start: number
  end: number
}

type WantedRecords = NonNullable<NonNullable<Request<'Fetch'>['topics']>[number]['partitions']>

export function produceRequest({ name }: Topic, bytes: Buffer, index = 0): Request<'Produce'> {
  const topicData = [{ name, partitionData: [{ index, records: [bytes] }] }]
  return { acks: -1, timeoutMs: TIMEOUT_MS, topicData }
}

/** Appends one record for each time. */
export function produce(
  run: Run,
  topic: Topic,
  timestamps = [OLDEST],
  index = 0,
): Promise<unknown> {
  return run.ask('Produce', produceRequest(topic, batchBytes({ timestamps }), index))
}

export function fetchRequest({ name, topicId }: Topic, ...wanted: WantedRecords): Request<'Fetch'> {
  const partitions = wanted.map(partition => ({ partitionMaxBytes: MB, ...partition }))
  return { maxBytes: MB, topics: [{ topic: name, topicId, partitions }] }
}

export async function records(run: Run): Promise<void> {
  const plain = await createTopic(run, 'plain', 2)
  const topics = [plain]
  for (const [name, configs] of Object.entries(KINDS)) {
    topics.push(await createTopic(run, name, 1, configs))
  }
  const missing = { name: run.name('missing'), topicId: UNKNOWN_ID, partitions: 1 }
  const known = [placeOf(plain, 1), ...topics.map(topic => placeOf(topic, 0))]
  const unknown = [placeOf(missing, 0), placeOf(plain, 2), placeOf(plain, -1)]
  const log = new Log(run, [...known, ...known, ...known, ...known, ...unknown])
  await takeSteps(run, 260, [
    [12, () => log.produce()],
    [5, () => log.produceOdd()],
    [1, () => log.produceWithAcks()],
    [7, () => log.fetch()],
    [6, () => log.listOffsets()],
    [2, () => log.endOfEpoch()],
    [1, () => log.deleteRecords()],
    [1, () => log.describeSizes()],
    [1, () => log.describeProducers()],
  ])
  for (const { topic, index, start } of known) {
    await run.ask('Fetch', fetchRequest(topic, { partition: index, fetchOffset: start }))
  }
}

function placeOf(topic: Topic, index: number): Place {
  return { topic, index, producers: new Producers(), start: 0, end: 0 }
}

class Log {
  readonly #run: Run
  /** The more often a place is in the list, the more often it is drawn. */
  readonly #places: readonly Place[]

  constructor(run: Run, places: readonly Place[]) {
    this.#run = run
    this.#places = places
  }

  /** Draws places, and makes an item for each. */
  #byTopic<T>(itemOf: (place: Place) => T, places = several(this.#run.dice, this.#places)) {
    return [...new Set(places.map(({ topic }) => topic))].map(({ name, topicId }) => {
      const partitions = places.filter(({ topic }) => topic.name === name).map(itemOf)
      return { name, topic: name, topicId, partitions, partitionData: partitions }
    })
  }

  #placeOf(name: string, index: number): Place {
    return this.#places.find(place => place.topic.name === name && place.index === index) as Place
  }

  /** The epoch that a client believes a partition to have: none, the right one, or a wrong one. */
  #anyEpoch(): number {
    return this.#run.dice.pick([-1, -1, -1, 0, 0, 0, 0, 1, -2])
  }

  #anyOffset({ start, end }: Place): number {
    const { dice } = this.#run
    return dice.chance(75) ? dice.whole(start, end) : dice.pick([-2, -1, 0, end, end + 9])
  }

  async #send(request: Request<'Produce'>, batches: ReadonlyMap<Place, NewBatch>): Promise<void> {
    const hasZstd = [...batches.values()].some(({ codec }) => codec?.[0] === ZSTD)
    const answer = await this.#run.ask('Produce', request, { from: hasZstd ? 7 : 0 })
    for (const { name, partitionResponses } of answer?.responses ?? []) {
      for (const { index, baseOffset } of partitionResponses) {
        const place = this.#placeOf(name, index)
        if (baseOffset < place.end) continue
        const batch = batches.get(place) ?? {}
        place.end = baseOffset + (batch.timestamps?.length ?? 1)
        place.producers.onAppended(batch)
      }
    }
    // The time of an append is named by its step, so no two steps may share a millisecond.
    await sleep(2)
  }

  produce(): Promise<void> {
    const { dice } = this.#run
    const batches = new Map<Place, NewBatch>()
    const topicData = this.#byTopic(place => {
      const batch = dice.chance(65) ? place.producers.draw(dice, anyBatch(dice)) : anyBatch(dice)
      batches.set(place, batch)
      return { index: place.index, records: [batchBytes(batch)] }
    })
    const timeoutMs = dice.pick([TIMEOUT_MS, TIMEOUT_MS, 0, -1])
    return this.#send({ acks: dice.pick([1, -1]), timeoutMs, topicData }, batches)
  }

  produceOdd(): Promise<void> {
    const { dice } = this.#run
    const place = dice.pick(this.#places.filter(({ topic }) => topic.partitions > 1))
    const exists = place.index >= 0 && place.index < place.topic.partitions
    const batch = anyBatch(dice)
    const bytes = exists ? dice.pick(ODD_BATCHES)(batch, dice) : batchBytes(batch)
    const request = produceRequest(place.topic, bytes, place.index)
    return this.#send(request, new Map([[place, { ...batch, timestamps: [OLDEST] }]]))
  }

  produceWithAcks(): Promise<void> {
    const { dice } = this.#run
    const [place, batch] = [dice.pick(this.#places), anyBatch(dice)]
    const request = produceRequest(place.topic, batchBytes(batch), place.index)
    return this.#send({ ...request, acks: dice.pick([0, 0, 2, -2]) }, new Map([[place, batch]]))
  }

  fetch(): Promise<unknown> {
    const { dice } = this.#run
    const topics = this.#byTopic(place => ({
      partition: place.index,
      fetchOffset: this.#anyOffset(place),
      currentLeaderEpoch: this.#anyEpoch(),
      partitionMaxBytes: dice.pick([0, 100, 400, MB, MB]),
    }))
    // No session, the end of one, and two that go on with one.
    const sessions = [[7, -1], [7, 1], [0, 1], ...new Array(20).fill([0, -1])]
    const [sessionId, sessionEpoch] = dice.pick(sessions)
    return this.#run.ask('Fetch', {
      topics,
      maxBytes: dice.pick([0, 300, 1000, MB, MB, MB]),
      minBytes: dice.pick([0, 1, MB]),
      maxWaitMs: dice.pick([0, 0, 5]),
      isolationLevel: dice.below(2),
      sessionId,
      sessionEpoch,
    })
  }

  listOffsets(): Promise<unknown> {
    const { dice } = this.#run
    const places = several(dice, this.#places)
    const special = [...Object.values(TIME), -9, 0]
    const topics = this.#byTopic(
      ({ index, start }) => {
        const time = dice.chance(50) ? anyTime(dice) + dice.below(2) : dice.pick(special)
        const timestamp = time === TIME.GREATEST && start > 0 ? TIME.LATEST : time
        return { partitionIndex: index, currentLeaderEpoch: this.#anyEpoch(), timestamp }
      },
      dice.chance(5) ? [...places, places[0]] : places,
    )
    const sending: Sending = { from: dice.pick([0, 0, 7]) }
    const request = { replicaId: -1, isolationLevel: dice.below(2), topics }
    return this.#run.ask('ListOffsets', request, sending)
  }

  endOfEpoch(): Promise<unknown> {
    const topics = this.#byTopic(({ index }) => ({
      partition: index,
      currentLeaderEpoch: this.#anyEpoch(),
      leaderEpoch: this.#run.dice.pick([-1, 0, 0, 1]),
    }))
    return this.#run.ask('OffsetForLeaderEpoch', { replicaId: -1, topics })
  }

  async deleteRecords(): Promise<void> {
    const topics = this.#byTopic(place => ({
      partitionIndex: place.index,
      offset: this.#anyOffset(place),
    }))
    const answer = await this.#run.ask('DeleteRecords', { topics, timeoutMs: TIMEOUT_MS })
    for (const { name, partitions } of answer?.topics ?? []) {
      for (const { partitionIndex, lowWatermark } of partitions) {
        const place = this.#placeOf(name, partitionIndex)
        place.start = Math.max(place.start, lowWatermark)
        place.end = Math.max(place.end, lowWatermark)
      }
    }
  }

  describeProducers(): Promise<unknown> {
    const topics = this.#byTopic(({ index }) => index).map(({ name, partitions }) => ({
      name,
      partitionIndexes: partitions,
    }))
    return this.#run.ask('DescribeProducers', { topics })
  }

  /** Asks for the sizes of partitions that have all their records. */
  describeSizes(): Promise<unknown> {
    const whole = this.#places.filter(({ start }) => start === 0)
    const topics = this.#byTopic(({ index }) => index, several(this.#run.dice, whole))
    const isAll = whole.length === this.#places.length && this.#run.dice.chance(50)
    return this.#run.ask('DescribeLogDirs', { topics: isAll ? null : topics })
  }
}

/** A fetch waits for `minBytes`, and ends when a batch brings them. */
export async function waitingFetch(run: Run): Promise<void> {
  const topic = await createTopic(run, 'topic', 2)
  const { length } = batchBytes({ timestamps: [OLDEST] })
  const request = fetchRequest(topic, { partition: 0 }, { partition: 1 })
  await run.begin('Fetch', { ...request, minBytes: length + 1, maxWaitMs: 600_000 })
  await produce(run, topic, [OLDEST], run.dice.below(2))
  await produce(run, topic, [OLDEST], run.dice.below(2))
  await run.ask('DescribeLogDirs', { topics: null })
}
