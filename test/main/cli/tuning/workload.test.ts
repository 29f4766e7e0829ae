/** Goal: the calls of a trial are what its flags say, and --mix-from finds them in metrics again. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { after, test } from 'node:test'
import { ExtentColumns, Metastore } from '../../../../src/index.ts'
import { CALL_KINDS, type CallKind, mixOfMetrics } from '../../../../src/main/cli/tuning/mix.ts'
import { partitionsOf, TOPIC_ID } from '../../../../src/main/cli/tuning/partitions.ts'
import { Workload } from '../../../../src/main/cli/tuning/workload.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const PARTITIONS = 40
const FIRST = { topicId: TOPIC_ID, partition: 0 }
const dataDir = await temporaryDirectory()
const options = { dataDir, objectStore: 'memory:mix', workers: 1, durability: 'os' } as const
const store = await Metastore.open(options)
const workload = new Workload(store, PARTITIONS)
await workload.fill(5 * PARTITIONS)
after(async () => {
  await store.close()
  await rm(dataDir, { recursive: true })
})

test('the mix of metrics counts rows, and names the calls that it leaves out', async () => {
  await store.metrics()
  for (const kind of Object.keys(CALL_KINDS) as CallKind[]) await workload[kind]()
  await store.findByOffsetsInto(Array(30).fill(FIRST), Array(30).fill(400), new ExtentColumns(30))
  await store.getTermForOffset(FIRST, 400)
  await store.records('bench').getMany(FIRST, [Buffer.from('a'), Buffer.from('b')])
  await store.listPartitions(TOPIC_ID)
  const metrics = await store.metrics()
  assert.deepEqual(mixOfMetrics(metrics), {
    mix: { commit: 1, lookup: 32, put: 1, get: 3, scan: 1, retention: 1, walk: 1 },
    leftOut: { listPartitions: 1 },
    withoutRows: [],
  })
  const old = mixOfMetrics(metrics.replace(/^waymark_call_rows_total.*/gm, ''))
  assert.equal(old.mix.lookup, 3)
  assert.deepEqual(old.withoutRows.sort(), [
    'findByOffsetsInto',
    'records.batch',
    'records.getMany',
  ])
})

test('the metrics of several nodes add up, also with more labels and timestamps', () => {
  const text = [
    'waymark_calls_total{call="addObjects",code="OK",job="a"} 1e+03 1767225600000',
    '  waymark_calls_total{job="b",call="addObjects",code="OK"}\t5',
    'waymark_calls_total{call="findByOffset",code="OK"} +Inf',
  ]
  assert.deepEqual(mixOfMetrics(text.join('\r\n')).mix, { commit: 1005 })
})

test("skew gives the partitions their shares by Zipf's law", async t => {
  const skewed = new Workload(store, PARTITIONS, 0, 1, { skew: 2 })
  await skewed.resume()
  let drawn = 0
  t.mock.method(Math, 'random', () => (drawn + 0.5) / 1000)
  for (; drawn < 1000; drawn++) await skewed.get()
  const weights = skewed.callsByShard.map(() => 0)
  for (let partition = 0; partition < PARTITIONS; partition++) {
    weights[store.shardOf({ topicId: TOPIC_ID, partition })] += 1 / (partition + 1) ** 2
  }
  const total = weights.reduce((sum, one) => sum + one)
  for (const [shard, calls] of skewed.callsByShard.entries()) {
    assert.ok(Math.abs(calls - (1000 * weights[shard]) / total) <= 1, `${shard}: ${calls}`)
  }
})

test('retention drops extents beside all other calls, and leaves the last one', async () => {
  const kinds = ['lookup', 'retention', 'commit', 'walk', 'retention'] as const
  await Promise.all(Array.from({ length: 500 }, (_, i) => workload[kinds[i % kinds.length]]()))
  await Promise.all(Array.from({ length: 100 * PARTITIONS }, () => workload.retention()))
  await workload.lookup()
  assert.equal((await store.getSize(FIRST)).extentCount, 1)
})

test('each partition has one thread, on the node that leads its shard', () => {
  const dealt = [1, 2, 3].flatMap(nodeId =>
    [0, 1].flatMap(thread => {
      const byShard = partitionsOf({ nodeId, nodes: 3, thread, threads: 2 }, 300, 4)
      assert.ok(byShard.every((own, shard) => own.length === 0 || shard % 3 === nodeId - 1))
      assert.ok(byShard.flat().length > 0)
      return byShard.flat()
    }),
  )
  assert.deepEqual(
    dealt.sort((a, b) => a - b),
    [...Array(300).keys()],
  )
})

test('each commit takes its id from a reserve that covers the commits in flight', async t => {
  const own = { ...options, dataDir: `${dataDir}/ids`, objectStore: 'memory:ids', shards: 1 }
  await using single = await Metastore.open(own)
  const { mock } = t.mock.method(single, 'objectBuilder')
  const commits = new Workload(single, 10)
  await Promise.all(Array.from({ length: 80 }, () => commits.commit()))
  await commits.commit()
  const reserves = mock.calls.map(call => call.arguments[0]?.reserve)
  assert.deepEqual(reserves.slice(79), [160, 100])
})
