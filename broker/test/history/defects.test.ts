/**
 * Goal: the checker finds each kind of breach in the history of a real broker that has a defect,
 * and nothing in that of a sound one.
 * Method: the wire clients play one script against a broker in this process, whose handlers get one
 * defect at a time. The sound broker, too, loses answers and refuses batches.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { RecordBatch } from '../../src/protocol/record-batch.ts'
import { EAGER_COMPACTION } from '../chaos/workload.ts'
import { check } from './checker.ts'
import type { HistoryEvent } from './events.ts'
import type { FindingKind } from './findings.ts'
import { type Answering, type Args, removeBatch, spoil } from './spoiling.ts'
import { eventually, TopicClient } from './topic-client.ts'
import {
  type NextKey,
  readLogs,
  readSteadyLogs,
  WireConsumer,
  WireProbe,
  WireProducer,
} from './wire-clients.ts'

const ROUNDS = 6
const TIMEOUT = { timeout: 120_000 }

let broker: Broker
before(async () => {
  broker = await Broker.start()
})
after(() => broker.close())

/** Each key has two batches. The second batch of every other key deletes it. */
function keysInPairs(): NextKey {
  let records = 0
  return () => {
    const batch = records++ >> 1
    return { key: `key ${batch >> 1}`, isTombstone: batch % 4 === 3 }
  }
}

interface Script {
  /** The timeout of the last read. */
  readonly patienceMs?: number | undefined
  readonly hasKeys?: boolean
}

async function play(topic: string, { patienceMs, hasKeys }: Script = {}): Promise<HistoryEvent[]> {
  const nextKey = hasKeys ? keysInPairs() : undefined
  const events: HistoryEvent[] = []
  const onEvent = (event: HistoryEvent): void => void events.push(event)
  using client = new TopicClient([broker.address], topic, 2, TIMEOUT.timeout)
  await client.create()
  const idempotent = new WireProducer(client, onEvent, 'idempotent', 'idempotent', nextKey)
  const once = new WireProducer(client, onEvent, 'once', 'once', nextKey)
  const consumer = new WireConsumer(client, onEvent, topic)
  const probe = new WireProbe(client, onEvent, broker.address)
  for (let round = 0; round < ROUNDS; round++) {
    await idempotent.step(0, 2)
    await once.step(0, 1)
    await consumer.poll(0)
    await consumer.commit(0)
    await probe.step(0, topic, [0])
  }
  return [...events, ...(await readLogs(client, patienceMs))]
}

/** Each round sends three batches: the last one is that of the producer that sends once. */
const [FIRST_OF_ROUND_2, ONCE_IN_ROUND_2, LAST_BATCH] = [4, 6, 3 * ROUNDS]

async function produced(
  request: Args<'Produce'>[1],
  errorCode: number,
  baseOffset = -1,
): Answering<'Produce'> {
  const [{ name, partitionData }] = request.topicData
  const rest = { logAppendTimeMs: -1, logStartOffset: 0, recordErrors: [], errorMessage: null }
  const partitionResponses = [{ index: partitionData[0].index, errorCode, baseOffset, ...rest }]
  return { responses: [{ name, partitionResponses }], throttleTimeMs: 0 }
}

/** Writes the batch of that call, and answers it with an error all the same. */
function failAfterWriting(t: TestContext, failing: number, errorCode: number): void {
  spoil(t, 'Produce', async (call, sound, _, request) => {
    const answer = await sound()
    return call === failing ? await produced(request, errorCode) : answer
  })
}

function ignoreProducerIds(t: TestContext): void {
  t.mock.getter(RecordBatch.prototype, 'producerId', () => -1)
}

/** Changes the first fetch of partition 0 that asks for an offset above 0. */
function spoilFetch(t: TestContext, offsetOf: (asked: number) => number): void {
  let isDone = false
  spoil(t, 'Fetch', (_, sound, __, { topics }) => {
    const [wanted] = topics[0].partitions
    if (!isDone && wanted.fetchOffset > 0) {
      isDone = true
      Object.assign(wanted, { fetchOffset: offsetOf(wanted.fetchOffset) })
    }
    return sound()
  })
}

async function committed(
  { topics }: Args<'OffsetCommit'>[1],
  errorCode: number,
): Answering<'OffsetCommit'> {
  const partitions = [{ partitionIndex: 0, errorCode }]
  return { throttleTimeMs: 0, topics: [{ name: topics[0].name, partitions }] }
}

interface Defect {
  readonly name: string
  readonly build: (t: TestContext) => void
  /** Other kinds of findings that follow from it. */
  readonly also?: readonly FindingKind[]
  readonly isCompacted?: boolean
}

const DEFECTS: Record<FindingKind, Defect> = {
  lost: {
    name: 'acknowledges a batch that it has not written',
    build: t =>
      spoil(t, 'Produce', (call, sound, _, request) =>
        call === LAST_BATCH ? produced(request, ERROR.NONE, 2 * (LAST_BATCH - 1)) : sound(),
      ),
    also: ['staleEnd'],
  },
  lostLastValue: {
    name: 'removes the newer batch of a key instead of the older one',
    build: t => removeBatch(t, 2),
    isCompacted: true,
  },
  resurrected: {
    name: 'removes tombstones before the values that they delete',
    build: t => removeBatch(t, 6),
    isCompacted: true,
  },
  duplicate: {
    name: 'does not recognise a batch that is sent again',
    build(t) {
      ignoreProducerIds(t)
      failAfterWriting(t, FIRST_OF_ROUND_2 + 1, ERROR.REQUEST_TIMED_OUT)
    },
  },
  conflict: {
    name: 'gives the offsets of a batch out again',
    build: t =>
      spoil(t, 'Produce', (call, sound, _, request) =>
        call === ONCE_IN_ROUND_2 ? produced(request, ERROR.NONE, 2 * (call - 1)) : sound(),
      ),
    also: ['lost', 'staleEnd', 'disorder'],
  },
  failedButRead: {
    name: 'answers "not the leader" for a batch that it has written',
    build: t => failAfterWriting(t, ONCE_IN_ROUND_2, ERROR.NOT_LEADER_OR_FOLLOWER),
  },
  foreign: {
    name: 'writes a batch to another partition',
    build: t =>
      spoil(t, 'Produce', async (call, sound, _, request) => {
        if (call !== ONCE_IN_ROUND_2) return await sound()
        Object.assign(request.topicData[0].partitionData[0], { index: 1 })
        await sound()
        return await produced(request, ERROR.REQUEST_TIMED_OUT)
      }),
  },
  disorder: {
    name: 'takes a batch whose predecessor it has refused',
    build(t) {
      ignoreProducerIds(t)
      spoil(t, 'Produce', (call, sound, _, request) =>
        call === FIRST_OF_ROUND_2 ? produced(request, ERROR.NOT_LEADER_OR_FOLLOWER) : sound(),
      )
    },
  },
  unreadable: {
    name: 'serves nothing from some offset on',
    build: t =>
      spoil(t, 'Fetch', async (_, sound) => {
        const answer = await sound()
        const found = answer?.responses[0].partitions[0]
        if (found !== undefined && found.highWatermark > 20) Object.assign(found, { records: [] })
        return answer
      }),
  },
  skip: {
    name: 'begins an answer a batch too late',
    build: t => spoilFetch(t, asked => asked + 2),
  },
  backwards: {
    name: 'calls an offset out of range that it has',
    build: t => spoilFetch(t, () => 1_000),
  },
  staleEnd: {
    name: 'tells the end that a partition had before',
    build(t) {
      let first: Answering<'ListOffsets'> | undefined
      spoil(t, 'ListOffsets', (call, sound) => {
        first ??= sound()
        return call <= ROUNDS ? first : sound()
      })
    },
  },
  staleOffset: {
    name: 'acknowledges a commit that it has not written',
    build: t =>
      spoil(t, 'OffsetCommit', (call, sound, _, request) =>
        call === 3 ? committed(request, ERROR.NONE) : sound(),
      ),
  },
  foreignOffset: {
    name: 'refuses a commit that it has written',
    build: t =>
      spoil(t, 'OffsetCommit', async (call, sound, _, request) => {
        const answer = await sound()
        return call === 3 ? await committed(request, ERROR.ILLEGAL_GENERATION) : answer
      }),
  },
}

for (const [kind, { name, build, also = [], isCompacted = false }] of Object.entries(DEFECTS)) {
  test(`${kind}: a broker that ${name}`, TIMEOUT, async t => {
    build(t)
    const patienceMs = kind === 'unreadable' ? 200 : undefined
    const findings = check(await play(kind, { patienceMs, hasKeys: isCompacted }), { isCompacted })
    assert.deepEqual(new Set(findings.map(found => found.kind)), new Set([kind, ...also]))
  })
}

test('the holes of a compacted topic are findings only in other topics', TIMEOUT, async () => {
  const events = (await play('compacted', { hasKeys: true })).filter(({ type }) => type !== 'log')
  using client = new TopicClient([broker.address], 'compacted', 2, TIMEOUT.timeout)
  for (const [name, value] of Object.entries(EAGER_COMPACTION)) {
    assert.ok(await client.configure(name, value))
  }
  const logs = await eventually('the end of the tombstones', async () => {
    await broker.advanceTime(60_000)
    const found = await readSteadyLogs(client)
    return found[0].records.every(([, text]) => text.includes('sets')) && found
  })
  await new WireConsumer(client, event => events.push(event), 'late').poll(0)
  assert.deepEqual(check([...events, ...logs], { isCompacted: true }), [])
  const kinds = check([...events, ...logs]).map(({ kind }) => kind)
  assert.deepEqual(new Set(kinds), new Set(['lost', 'skip']))
})

test('nothing is found of a broker that loses answers and refuses batches', TIMEOUT, async t => {
  // The idempotent producer sends its batch again, which moves the later rounds by one.
  const [unanswered, refused] = [[ONCE_IN_ROUND_2, ONCE_IN_ROUND_2 + 1], LAST_BATCH + 1]
  spoil(t, 'Produce', async (call, sound, _, request) => {
    if (call === refused) return await produced(request, ERROR.NOT_LEADER_OR_FOLLOWER)
    const answer = await sound()
    return unanswered.includes(call) ? await produced(request, ERROR.REQUEST_TIMED_OUT) : answer
  })
  spoil(t, 'OffsetCommit', async (call, sound, _, request) => {
    if (call % 3 === 0) return await sound()
    if (call % 3 === 1) await sound()
    return await committed(request, ERROR.COORDINATOR_NOT_AVAILABLE)
  })
  const events = await play('sound')
  assert.deepEqual(check(events), [])
  const outcomes = events.flatMap(one => ('outcome' in one ? [`${one.type} ${one.outcome}`] : []))
  const all = ['send done', 'send failed', 'send unknown', 'commit done', 'commit unknown']
  assert.deepEqual(new Set(outcomes), new Set(all))
})
