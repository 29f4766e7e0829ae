/**
 * Goal: Waymark's broker and LeaderlessLog keep the same rules towards clients.
 * Method: each case runs over the wire against both. Add a rule here when either path learns it.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { MetastoreError } from 'waymark'
import { RECORD_GETS, RECORD_PUTS } from '../../../../test/support/test-bucket.ts'
import { until } from '../../../../test/support/until.ts'
import { batchesOf } from '../../../src/log/producers/stored-batches.ts'
import { atSequence, batchOf, NOW, sized } from '../log-kit.ts'
import { SERVERS, Subject } from './subjects.ts'

const LEADER_EPOCH_AT = 12
const MAGIC_AT = 16
/** Longer than a test may take, so only an event ends such a wait. */
const FOREVER_MS = 600_000
/** The log takes an upload that fails after more than 5 s for an outage. */
const SLOW_FAILURE_MS = 7000
const RETRIABLE = /^(NOT_ENOUGH_REPLICAS|REQUEST_TIMED_OUT|KAFKA_STORAGE_ERROR|NOT_LEADER_OR)/

/** Reads the partitions from 0 on up to their ends. @returns the batches of each */
async function consume(
  subject: Subject,
  ends: readonly number[],
  limits: { maxBytes?: number; partitionMaxBytes?: number } = {},
): Promise<Buffer[][]> {
  const logs = ends.map((): Buffer[] => [])
  const offsets = ends.map(() => 0)
  await until('the consumer is at the end', async () => {
    const results = await subject.fetch(offsets, limits)
    const all = Buffer.concat(results.map(({ records }) => records))
    const isWithin = all.length <= (limits.maxBytes ?? all.length)
    assert.ok(isWithin || [...batchesOf(all)].length === 1, `a response has ${all.length} bytes`)
    for (const [i, { records, words }] of results.entries()) {
      for (const word of words) assert.equal(Number.parseInt(word, 10), offsets[i]++)
      for (const { bytes } of batchesOf(records)) logs[i].push(bytes)
    }
    return offsets.every((offset, i) => offset === ends[i])
  })
  return logs
}

/** Stores each word in an object of its own, and empties the cache. @returns the objects' keys */
async function storeCold(subject: Subject, ...words: string[]): Promise<string[]> {
  for (const word of words) await subject.produce(batchOf(word))
  const keys = subject.bucket.keysOf(RECORD_PUTS).slice(-words.length)
  await subject.restart()
  return keys
}

/** Partition 0 has three records, of which the second cannot be read until the bucket is healed. */
async function expectIsolated(subject: Subject): Promise<void> {
  for (const offset of [0, 1]) {
    assert.equal(await subject.produce(batchOf('new'), 1), offset)
    await until('the healthy partition is served', async () => {
      const [troubled, healthy] = await subject.fetch([offset, offset], { maxWaitMs: 100 })
      assert.match(troubled.words.join(), /^(0:tea)?$/)
      assert.notEqual(troubled.error, 'OFFSET_OUT_OF_RANGE')
      return healthy.words.join() === `${offset}:new`
    })
  }
  subject.bucket.heal()
  await consume(subject, [3, 2])
}

const CASES: Readonly<Record<string, (subject: Subject) => Promise<void>>> = {
  async 'batches do not queue up in an outage, and none that has failed is stored later'(subject) {
    const { bucket } = subject
    await subject.produce(batchOf('before'))
    const hanging: ((error: Error) => void)[] = []
    bucket.intercept(RECORD_PUTS, () => new Promise((_, fail) => hanging.push(fail)))
    const outcomes: Promise<unknown>[] = []
    for (let i = 0; i < 150; i++, await sleep(10)) outcomes.push(subject.produce(batchOf('lost')))
    // After this response, the server has read the earlier requests too.
    await subject.offsetAt(-1)
    await sleep(SLOW_FAILURE_MS)
    // Any further upload hangs, so a batch that waits for its own attempt gets no result.
    bucket.heal()
    bucket.hold(RECORD_PUTS)
    // The store does not retry a refusal, which so stands for a request's last attempt.
    const details = { isRefusal: true }
    for (const fail of hanging) fail(new MetastoreError('UNAVAILABLE', 'an outage', { details }))
    for (const outcome of await Promise.all(outcomes)) assert.match(`${outcome}`, RETRIABLE)
    bucket.heal()
    await until(async () => typeof (await subject.produce(batchOf('after'))) === 'number')
    assert.deepEqual((await subject.fetch([0]))[0].words, ['0:before', '1:after'])
  },

  async 'a response is within maxBytes unless it is one batch, and skips no record'(subject) {
    const sizes = [3000, 9000, 100, 3000, 100]
    for (const size of sizes) {
      await Promise.all([0, 0, 1, 2].map(partition => subject.produce(sized('a', size), partition)))
    }
    await subject.restart()
    const ends = [2 * sizes.length, sizes.length, sizes.length]
    for (const maxBytes of [10_000, 4000, 1]) await consume(subject, ends, { maxBytes })
    await consume(subject, ends, { partitionMaxBytes: 1 })
  },

  async 'batches come back as they were sent, with leader epochs that never fall'(subject) {
    const sent = [-1, 0, -1, 7, 0].map((epoch, i) => {
      const batch = atSequence(2 * i, 'tea milk', { timestamps: [NOW - i, NOW + i] })
      batch.writeInt32BE(epoch, LEADER_EPOCH_AT)
      return batch
    })
    for (const batch of sent) await subject.produce(batch)
    const [cached] = await consume(subject, [10])
    const epochs = cached.map(batch => batch.readInt32BE(LEADER_EPOCH_AT))
    assert.ok(
      epochs.every((epoch, i) => epoch >= (epochs[i - 1] ?? 0)),
      `${epochs}`,
    )
    const content = (batch: Buffer): Buffer => batch.subarray(MAGIC_AT)
    assert.deepEqual(cached.map(content), sent.map(content))
    await subject.restart()
    assert.deepEqual(await consume(subject, [10]), [cached])
  },

  async 'an object whose GET hangs stops no other partition'(subject) {
    const [, key] = await storeCold(subject, 'tea', 'milk', 'cocoa')
    subject.bucket.hold({ ...RECORD_GETS, key })
    await expectIsolated(subject)
  },

  async 'an object whose GET fails stops no other partition'(subject) {
    const [, key] = await storeCold(subject, 'tea', 'milk', 'cocoa')
    subject.bucket.fail({ ...RECORD_GETS, key })
    await expectIsolated(subject)
  },

  async 'a corrupt batch is neither served nor cached, and stops no other partition'(subject) {
    const [, key] = await storeCold(subject, 'tea', 'milk', 'cocoa')
    subject.bucket.damage({ key }, bytes => void bytes[Buffer.from(bytes).indexOf('milk')]++)
    await expectIsolated(subject)
  },

  async 'a retry is stored once, also after a failed upload and a restart'(subject) {
    assert.equal(await subject.produce(atSequence(0, 'tea')), 0)
    subject.bucket.fail(RECORD_PUTS)
    assert.match(`${await subject.produce(atSequence(1, 'milk'))}`, RETRIABLE)
    subject.bucket.heal()
    await until(async () => (await subject.produce(atSequence(1, 'milk'))) === 1)
    await subject.restart()
    assert.equal(await subject.produce(atSequence(1, 'milk')), 1)
    assert.equal(await subject.offsetAt(-1), 2)
  },

  async "an invalid batch gets Kafka's error, and takes no offset"(subject) {
    assert.equal(await subject.produce(atSequence(0, 'tea', { producerEpoch: 1 })), 0)
    for (const [batch, error] of [
      [batchOf('flipped').fill(1, 70, 71), 'CORRUPT_MESSAGE'],
      [batchOf('miscounted', { count: 2 }), 'INVALID_RECORD'],
      [sized('large', 1_100_000), 'MESSAGE_TOO_LARGE'],
      [atSequence(1, 'fenced'), 'INVALID_PRODUCER_EPOCH'],
    ] as const) {
      assert.equal(await subject.produce(batch), error)
    }
    assert.equal(await subject.produce(batchOf('milk')), 1)
  },

  async 'a fetch waits for minBytes, but not with an offset beyond the end'(subject) {
    const waiting = subject.fetch([0, 0], { minBytes: 1000, maxWaitMs: FOREVER_MS })
    await subject.produce(batchOf('small'), 0)
    await subject.produce(sized('large', 1000), 1)
    assert.deepEqual(
      (await waiting).flatMap(({ words }) => words),
      ['0:small', '0:large'],
    )
    const [beyond, atEnd] = await subject.fetch([2, 1], { maxWaitMs: FOREVER_MS })
    assert.deepEqual(
      [beyond.error, atEnd.error, atEnd.highWatermark],
      ['OFFSET_OUT_OF_RANGE', 'NONE', 1],
    )
  },

  async 'a search by time finds the first record that is new enough'(subject) {
    await subject.produce(batchOf('a b c', { timestamps: [NOW + 10, NOW + 30, NOW + 20] }))
    await subject.produce(batchOf('d e', { timestamps: [NOW, NOW + 40] }))
    const times = [-2, -1, NOW, NOW + 20, NOW + 31, NOW + 41]
    const offsets = await Promise.all(times.map(time => subject.offsetAt(time)))
    assert.deepEqual(offsets, [0, 5, 0, 1, 4, -1])
  },
}

for (const [rule, play] of Object.entries(CASES)) {
  for (const [name, start] of Object.entries(SERVERS)) {
    test(`${name}: ${rule}`, { timeout: 120_000 }, async t => {
      const server = await start()
      t.after(() => server[Symbol.asyncDispose]())
      await play(new Subject(server))
    })
  }
}
