/** The differences in what consumers are told about records and offsets. */
import { ERROR } from '../../../src/protocol/errors.ts'
import { batchBytes } from '../../batches.ts'
import { splitBatches } from '../names.ts'
import type { Difference, Run } from '../run.ts'
import { changed, OLDEST } from '../sequences/batches.ts'
import { createTopic, TIMEOUT_MS, type Topic } from '../sequences/common.ts'
import { fetchRequest, produce, produceRequest, TIME } from '../sequences/records.ts'
import { anyOf, codes, field, isPositive, isSet, type Known, stepOf } from './entry.ts'

/** Its first record is the newest, and is deleted. */
async function shortenedTopic(run: Run): Promise<Topic> {
  const topic = await createTopic(run)
  await produce(run, topic, [OLDEST + 1])
  await produce(run, topic)
  const topics = [{ name: topic.name, partitions: [{ offset: 1 }] }]
  await run.ask('DeleteRecords', { topics, timeoutMs: TIMEOUT_MS })
  return topic
}

/** A cut batch has taken some of Kafka's `maxBytes`, so one answer has no room for a whole one. */
function lacksRoom(difference: Difference): boolean {
  if (difference.path.at(-1) !== 'batches') return false
  const { request, kafka, ours } = stepOf<'Fetch'>(difference)
  const [theirPieces, ourPieces] = [kafka, ours].map(({ responses }) =>
    responses.flatMap(({ partitions }) => partitions.map(one => Buffer.concat(one.records))),
  )
  const [fewer, more] = [
    { batches: difference.kafka as string[], sizeBytes: Buffer.concat(theirPieces).length },
    { batches: difference.ours as string[], sizeBytes: Buffer.concat(ourPieces).length },
  ].sort((a, b) => a.batches.length - b.batches.length)
  const nextBytes = Number(/(\d+) bytes/.exec(more.batches[fewer.batches.length])?.[1])
  return (
    theirPieces.some(piece => splitBatches(piece).cutBytes > 0) &&
    fewer.batches.every((batch, i) => batch === more.batches[i]) &&
    fewer.sizeBytes + nextBytes > request.maxBytes &&
    more.sizeBytes <= request.maxBytes
  )
}

export const OF_READING: readonly Known[] = [
  {
    apis: ['Fetch'],
    when: 'a limit of bytes falls within a batch',
    kafka: 'sends the part that fits',
    ours: 'sends whole batches, and leaves the space to later partitions',
    reason: 'Clients throw the part away',
    isCommon: true,
    rule: anyOf(field('cutBytes', isPositive, 0), lacksRoom),
    async example(run) {
      const topic = await createTopic(run, 'topic', 2)
      await produce(run, topic)
      await produce(run, topic, new Array(9).fill(OLDEST))
      await produce(run, topic, [OLDEST], 1)
      const maxBytes = 2 * batchBytes().length
      await run.ask('Fetch', { ...fetchRequest(topic, {}, { partition: 1 }), maxBytes })
    },
  },
  {
    apis: ['Fetch'],
    when: 'a fetch continues a session on another connection',
    kafka: 'continues it',
    ours: 'FETCH_SESSION_ID_NOT_FOUND',
    reason: 'A connection has one session, which ends with it. Clients then begin another',
    rule: codes(ERROR.NONE, ERROR.FETCH_SESSION_ID_NOT_FOUND),
    async example(run) {
      const request = { ...fetchRequest(await createTopic(run), {}), sessionEpoch: 0 }
      const { sessionId = 0 } = (await run.ask('Fetch', request, { from: 13 })) ?? {}
      const next = { ...request, sessionId, sessionEpoch: 1 }
      await run.ask('Fetch', next, { from: 13, line: run.line('open') })
    },
  },
  {
    apis: ['Fetch'],
    when: "a fetch repeats the epoch of its session's last one",
    kafka: 'INVALID_FETCH_SESSION_EPOCH',
    ours: 'responds without partitions and without a session',
    reason:
      '@platformatic/kafka does so after a leader has moved, and the error can end its stream',
    rule: codes(ERROR.INVALID_FETCH_SESSION_EPOCH, ERROR.NONE),
    async example(run) {
      const how = { from: 13, line: run.line('open') }
      const request = { ...fetchRequest(await createTopic(run), {}), sessionEpoch: 0 }
      const { sessionId = 0 } = (await run.ask('Fetch', request, how)) ?? {}
      const next = { ...request, sessionId, sessionEpoch: 1 }
      await run.ask('Fetch', next, how)
      await run.ask('Fetch', next, how)
    },
  },
  {
    apis: ['Fetch'],
    when: '`lastFetchedEpoch` is set',
    kafka: 'checks whether the logs have diverged',
    ours: 'ignores it',
    reason: 'It is for followers. Consumers ask OffsetForLeaderEpoch',
    rule: codes(ERROR.OFFSET_OUT_OF_RANGE, ERROR.NONE),
    async example(run) {
      const request = fetchRequest(await createTopic(run), { lastFetchedEpoch: 5 })
      await run.ask('Fetch', request, { from: 12 })
    },
  },
  {
    apis: ['Fetch'],
    when: "the topic's `compression.type` is not the producer's",
    kafka: 'has recompressed the batch',
    ours: 'serves it as it was sent',
    reason: 'The records are the same, and the broker saves the work',
    rule: ({ path }) => path.at(-1) === 'batches',
    async example(run) {
      const topic = await createTopic(run, 'topic', 1, { 'compression.type': 'gzip' })
      await produce(run, topic)
      await run.ask('Fetch', fetchRequest(topic, {}))
    },
  },
  {
    apis: ['Fetch'],
    when: 'a batch has claimed the time of an append, in a topic with `CreateTime`',
    kafka: "keeps the header's greatest timestamp",
    ours: 'takes it from the records',
    reason: 'Retention and lookups go by the times that consumers see',
    rule: ({ path }) => path.at(-1) === 'batches',
    async example(run) {
      const topic = await createTopic(run)
      const batch = { timestamps: [OLDEST], maxTimestamp: OLDEST - 1 }
      const claiming = changed(batch, bytes => bytes.writeInt8(0x08, 22))
      await run.ask('Produce', produceRequest(topic, claiming))
      await run.ask('Fetch', fetchRequest(topic, {}))
    },
  },
  {
    apis: ['Fetch'],
    when: 'it comes from a follower',
    kafka: 'rejects a broker that is not a replica',
    ours: 'serves it as a consumer',
    reason: 'There are no followers',
    rule: codes(ERROR.NOT_LEADER_OR_FOLLOWER, ERROR.NONE),
    async example(run) {
      const request = fetchRequest(await createTopic(run), {})
      await run.ask('Fetch', { ...request, replicaId: 7 }, { version: 12 })
    },
  },
  {
    apis: ['Fetch', 'DeleteRecords'],
    when: 'a partition comes twice',
    kafka: 'responds once',
    ours: 'responds twice',
    reason: 'Each item of the request gets its response',
    rule: field('0+', undefined, isSet),
    async example(run) {
      const topic = await createTopic(run)
      await run.ask('Fetch', fetchRequest(topic, {}, {}))
      const topics = [{ name: topic.name, partitions: [{}, {}] }]
      await run.ask('DeleteRecords', { topics, timeoutMs: TIMEOUT_MS })
    },
  },
  {
    apis: ['ListOffsets'],
    when: 'the record with the greatest timestamp is deleted',
    kafka: 'may still return its offset',
    ours: 'returns the newest of the remaining records',
    reason: 'A consumer could not fetch that offset',
    rule: anyOf(field('offset', 0, 1), field('timestamp', OLDEST + 1, OLDEST)),
    async example(run) {
      const { name } = await shortenedTopic(run)
      const topics = [{ name, partitions: [{ timestamp: TIME.GREATEST }] }]
      await run.ask('ListOffsets', { replicaId: -1, topics }, { from: 7 })
    },
  },
  {
    apis: ['DescribeLogDirs'],
    when: 'records are deleted',
    kafka: 'counts them until their segment goes',
    ours: 'counts the uploads that have live records',
    reason: 'There are no segments',
    rule: field('partitionSize', 2 * batchBytes().length, batchBytes().length),
    async example(run) {
      const { name } = await shortenedTopic(run)
      await run.ask('DescribeLogDirs', { topics: [{ topic: name, partitions: [0] }] })
    },
  },
  {
    apis: ['DescribeLogDirs'],
    when: 'version 4',
    kafka: 'reports the size of the disk, and its free bytes',
    ours: '-1: unknown',
    reason: 'A bucket has no size',
    isCommon: true,
    rule: anyOf(field('totalBytes', isPositive, -1), field('usableBytes', isPositive, -1)),
    async example(run) {
      await run.ask('DescribeLogDirs', { topics: null }, { version: 4 })
    },
  },
]
