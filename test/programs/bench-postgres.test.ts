/**
 * Goal: the peer PostgreSQL does the work that it is compared for. Method: the reference answers,
 * random calls beside Waymark, and the small mode of the suite `append`.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { after, before, suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { PAIR_BYTES } from '../../bench/append/costs.ts'
import { type LogCalls, openWaymark } from '../../bench/append/log-store.ts'
import { POSTGRES, PostgresStore, whyNoPostgresPeer } from '../../bench/append/postgres.ts'
import { Group, Writer } from '../../bench/append/writers.ts'
import { Answers } from '../../bench/harness/answers.ts'
import { CPU_US } from '../../bench/harness/counts.ts'
import { Random } from '../../bench/harness/random.ts'
import type { AppendBatch, AppendResult, FetchRequest, TopicPartition } from '../../src/index.ts'
import { referenceData } from '../support/reference-data.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { benchSmall, casesOf, targetsWithoutValue } from './bench-program.ts'

const REFERENCE = referenceData('data/appends.ndjson.gz')
const whyMissing = whyNoPostgresPeer()

type InTopic<T> = Omit<T, 'topicPartition'> & { partition: number }
/** A line of the reference data, without its answer. */
type Call =
  | { append: InTopic<AppendBatch>[]; sizeBytes: number }
  | { fetch: InTopic<FetchRequest>[]; maxBytes: number }

/** Makes calls in a topic of its own, and gives the results in the form of the reference data. */
function playerOf(
  calls: LogCalls,
  partitions: TopicPartition[],
): (call: Call) => Promise<object[]> {
  /** By the number of the call. */
  const objects: ({ objectId: string; sizeBytes: number } | undefined)[] = []
  const placed = <T extends { partition: number }>({ partition, ...rest }: T) => ({
    ...rest,
    topicPartition: partitions[partition],
  })
  return async call => {
    if ('append' in call) {
      const object = { objectId: await calls.newObjectId(partitions[0]), sizeBytes: call.sizeBytes }
      objects.push(object)
      return await calls.append({ ...object, batches: call.append.map(placed) })
    }
    objects.push(undefined)
    const plans = await calls.planFetch(call.fetch.map(placed), { maxBytes: call.maxBytes })
    return plans.map(plan => {
      if (plan instanceof Error) return { error: plan.code }
      const extents = plan.extents.map(({ objectId, objectSizeBytes, footerPosition, ...rest }) => {
        const line = objects.findIndex(object => object?.objectId === objectId)
        assert.deepEqual([objectSizeBytes, footerPosition], Array(2).fill(objects[line]?.sizeBytes))
        return { line, ...rest }
      })
      return { ...plan, extents }
    })
  }
}

suite('PostgreSQL as a peer', { skip: whyMissing ?? false }, () => {
  let directory: string
  let postgres: PostgresStore
  before(async () => {
    directory = await temporaryDirectory()
    postgres = await PostgresStore.start(tmpdir(), directory, 4)
  })
  after(async () => {
    await postgres[Symbol.asyncDispose]()
    await rm(directory, { recursive: true })
  })

  async function newTopic(length: number): Promise<TopicPartition[]> {
    const topicId = randomUUID()
    const partitions = Array.from({ length }, (_, partition) => ({ topicId, partition }))
    await postgres.createPartitions(partitions)
    return partitions
  }

  const skip = !existsSync(REFERENCE) && `there is no ${REFERENCE}`
  test('it gives the reference answers', { skip }, async () => {
    const play = playerOf(postgres.calls, await newTopic(7))
    const lines = gunzipSync(readFileSync(REFERENCE)).toString().trim().split('\n')
    let checked = 0
    for (const [i, line] of lines.entries()) {
      const { expect, ...call } = JSON.parse(line)
      // The reference does not tell these two statuses apart.
      const results = JSON.stringify(await play(call)).replaceAll(
        'unknown-producer',
        'out-of-order',
      )
      assert.deepEqual(JSON.parse(results), expect, `line ${i}`)
      checked += expect.length
    }
    assert.equal(checked, 4177)
  })

  test('it answers as Waymark does, also when sequences wrap', async () => {
    await using waymark = await openWaymark(directory, { shards: 1 })
    const partitions = await newTopic(2)
    const [theirs, ours] = [postgres, waymark].map(({ calls }) => playerOf(calls, partitions))
    const random = new Random(1)
    const seen = new Set<string>()
    /** By partition: the sequences that its producer has had, the next one first. */
    const sequences = [[0], [0]]
    for (let i = 0; i < 150; i++) {
      const append = Array.from({ length: 1 + random.below(3) }, (_, at) => {
        const partition = random.below(2)
        const isNext = i > 3 && random.below(4) > 0
        const sequence = isNext
          ? sequences[partition][0]
          : (sequences[partition][random.below(8)] ?? 7)
        const producer = { id: 2 ** 40, epoch: random.below(20) === 0 ? 0 : 1, sequence }
        const place = { position: 10 * at, sizeBytes: 10, maxTimestamp: random.below(1000) }
        return { partition, recordCount: 3e8, ...place, ...(random.below(5) > 0 && { producer }) }
      })
      const results = (await ours({ append, sizeBytes: 40 })) as AppendResult[]
      assert.deepEqual(await theirs({ append, sizeBytes: 40 }), results, `append ${i}`)
      for (const [at, { status }] of results.entries()) {
        const { partition, producer, recordCount } = append[at]
        seen.add(status)
        if (status !== 'appended' || producer === undefined) continue
        if (producer.sequence + recordCount >= 2 ** 31) seen.add('wrap')
        sequences[partition].unshift((producer.sequence + recordCount) % 2 ** 31)
      }
      // Consecutive partitions have a statement of their own.
      const fetch = (i % 2 === 0 ? [0, 1] : [1, 0]).map(partition => {
        return { partition, offset: 2e8 * random.below(i + 2), maxBytes: 10 * random.below(5) }
      })
      const call = { fetch, maxBytes: 10 * random.below(8) }
      assert.deepEqual(await theirs(call), await ours(call), `fetch ${i}`)
    }
    const all = ['appended', 'duplicate', 'fenced', 'out-of-order', 'unknown-producer', 'wrap']
    assert.deepEqual([...seen].sort(), all)
  })

  test('concurrent appends of known producers are durable, in one statement each', async () => {
    for (const name of ['fsync', 'synchronous_commit', 'full_page_writes']) {
      assert.equal(await postgres.setting(name), 'on', name)
    }
    const partitions = await newTopic(20)
    // The callers name the partitions in opposite orders, which must not deadlock.
    const groups = [new Group(partitions), new Group(partitions.toReversed())]
    const writers = [0, 1, 2, 3].map(id => new Writer(postgres.calls, groups[id % 2], [id]))
    const answers = new Answers()
    for (let round = 0; round <= 25; round++) {
      if (round === 1) postgres.statements.clear()
      await Promise.all(writers.map(writer => writer.append(answers)))
    }
    assert.deepEqual([...postgres.statements], [['APPEND_WITH_PRODUCERS', 100]])
    groups[0].offsets.push(...groups[1].offsets)
    groups[0].check(answers)
    assert.ok(postgres.serverCpuUs() > 0)
  })

  test('with standbys, a commit waits for the disk of one, and the client uses TLS', async () => {
    // The start fails unless both standbys are in the quorum, and stream over TLS.
    await using replicated = await PostgresStore.start(tmpdir(), directory, 1, 2)
    const names = ['synchronous_standby_names', 'synchronous_commit', 'fsync', 'ssl']
    const values = await Promise.all(names.map(name => replicated.setting(name)))
    assert.deepEqual(values, ['ANY 1 (*)', 'on', 'on', 'on'])
  })
})

test('the suite measures PostgreSQL beside Waymark, or says that it is missing', async () => {
  const { setUp, figures } = await benchSmall(['append'])
  const stores = whyMissing === undefined ? 2 : 1
  const cases = { append: 7 * stores, producers: 4, fetch: 5 * stores, leaderless: 2, costs: 6 }
  assert.deepEqual(casesOf(figures), { ...cases, setups: 2 * (2 * stores + 1), members: 1 })
  assert.deepEqual(setUp.missing, whyMissing ? [{ name: POSTGRES, reason: whyMissing }] : [])
  for (const { workload, variant, checked, p50Us = 0, details = {} } of figures) {
    assert.ok(details[CPU_US] > 0, variant)
    // A trial of waymark bench checks its results in its own processes.
    if (workload === 'members') continue
    assert.ok(checked > 0 && (p50Us > 0 || workload === 'costs'), variant)
  }
  const [plain, few, many] = figures.slice(-3).map(({ details = {} }) => details)
  assert.ok(few['log bytes'] > plain['log bytes'] && many[PAIR_BYTES] > 0)
  assert.deepEqual(targetsWithoutValue(figures), [])
})
