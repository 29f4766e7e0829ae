/**
 * Goal: the operator sees a log's work and failures in the store's metrics, logger and traffic.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metastore } from 'waymark'
import { clock } from 'waymark/internal'
import { LeaderlessLog } from 'waymark/leaderless'
import { Monitoring } from '../../../test/support/prometheus-queries.ts'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { NO_LOGGER } from '../../src/options/broker-options.ts'
import { Scrape } from '../metrics/scrape.ts'
import { atSequence, batchOf, newTopic, openKit, outcomeOf, sized } from './log-kit.ts'

async function openWatched() {
  const lines: string[] = []
  const warn = ({ err }: { err?: Error }, message: string): void => {
    if (/^the log |maintain/.test(message)) lines.push(`${message}: ${err?.message}`)
  }
  return Object.assign(await openKit({ logger: { ...NO_LOGGER, warn } }), { lines })
}

test('a known load gives its traffic, errors and bytes, until the log is closed', async () => {
  await using kit = await openKit()
  const log = kit.newLog()
  const [first, second] = newTopic(2)
  const batch = atSequence(0, 'a b c')
  await Promise.all([log.produce(first, batch), log.produce(second, batch)])
  await log.produce(first, batch)
  await log.produce(first, null)
  await kit.store.setStartOffset(second, 3)
  for (const topicPartition of [first, second]) await log.fetch([{ topicPartition, offset: 0 }])
  await log.listOffset(first, -1)

  for (const scrape of [await Scrape.of(kit.store), await Scrape.of(log)]) {
    const errorsOf = (api: string) => scrape.by('error', 'requests_total', { api })
    assert.deepEqual(errorsOf('Produce'), { NONE: 3, INVALID_RECORD: 1 })
    assert.deepEqual(errorsOf('Fetch'), { NONE: 1, OFFSET_OUT_OF_RANGE: 1 })
    assert.deepEqual(errorsOf('ListOffsets'), { NONE: 1 })
    assert.deepEqual(scrape.by('topic', 'received_records_total'), { [`${first.topicId}`]: 6 })
    const sizes = [
      'received_bytes_total',
      'object_bytes',
      'object_used_bytes',
      'sent_bytes_total',
      'fetched_bytes_total',
    ]
    assert.deepEqual(
      sizes.map(name => scrape.sum(name) / batch.length),
      [2, 2, 1, 1, 1],
    )
    assert.equal(scrape.sum('bucket_requests_total', { purpose: 'produce' }), 2)
  }
  const [traffic] = (await kit.store.trafficOfMembers()).values()
  assert.equal(traffic.partitions[0].topic, first.topicId)
  assert.ok(traffic.recordsIn > 0)
  kit.store.setTrafficSource(() => ({ ...traffic, recordsIn: 77 }))
  assert.equal((await kit.store.trafficOfMembers()).get(kit.store.nodeId)?.recordsIn, 77)
  kit.store.setTrafficSource(undefined)

  assert.throws(() => kit.store.host.add({} as never), /reporter.traffic must be a function/)
  await log.close()
  assert.doesNotMatch(await kit.store.metrics(), /waymark_broker_/)
  assert.equal((await kit.store.trafficOfMembers()).size, 0)
})

test('the alerts find their series, and that of the memory is full when batches are refused', async () => {
  await using kit = await openKit()
  await using log = kit.newLog({ bufferBytesMax: 1_000_000 })
  const [tp] = newTopic()
  using _held = kit.bucket.hold(RECORD_PUTS)
  const results = Array.from({ length: 100 }, () => log.produce(tp, sized('a', 10_000)))
  assert.equal(await outcomeOf(results[99]), 'NOT_ENOUGH_REPLICAS')
  const scrape = await Scrape.of(kit.store)
  const share = { share: 'produce' }
  assert.ok(scrape.sum('memory_bytes', share) > 0.9 * scrape.sum('memory_max_bytes', share))

  const { alerts } = new Monitoring('broker-alerts.yaml', 'broker-grafana-dashboard.json')
  const names = new Set(scrape.series.map(({ name }) => name))
  const served = alerts.filter(({ expr }) => expr.match(/waymark_\w+/g)?.every(n => names.has(n)))
  assert.equal(
    served.map(({ alert }) => alert.replace('WaymarkBroker', '')).join(' '),
    'RequestsFail WritesSlow WritesAbandoned Overloaded UpkeepBehind UpkeepFails BucketWasted MemoryFull',
  )
})

test("the backlog's age rises while maintenance is paused, and a round resets it", async t => {
  await using kit = await openKit()
  await using log = kit.newLog()
  const ages = async () => (await Scrape.of(kit.store)).by('rule', 'upkeep_wait_seconds')
  const { monotonicMs } = clock
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + 660_000)
  const { retention, merge } = await ages()
  assert.ok(retention >= 600 && merge >= 600)
  await log.maintain([])
  assert.deepEqual(new Set(Object.values(await ages())), new Set([0]))
})

test("a log on an attached store reports beside the owner's, until it detaches", async () => {
  await using kit = await openWatched()
  const attached = await Metastore.attach(kit.store.share())
  await using far = new LeaderlessLog(attached, { uploadIntervalMs: 0 })
  await Scrape.when(kit.store, scrape => scrape.all('memory_bytes').length > 0)
  await using near = kit.newLog()
  const [tp] = newTopic()
  await Promise.all([far.produce(tp, batchOf('a b')), near.produce(tp, batchOf('c'))])
  const failing = kit.bucket.fail(RECORD_PUTS)
  await Promise.all([far.produce(tp, batchOf('d')), far.produce(tp, batchOf('e'))])
  await far.produce(tp, batchOf('f'))
  failing.end()
  const scrape = await Scrape.when(
    kit.store,
    one => one.sum('objects') === 2 && one.sum('ended_runs_total') === 2,
  )
  assert.deepEqual(scrape.by('log', 'received_records_total'), { 0: 2, 1: 1 })
  assert.equal(scrape.all('shards_led').length, 1)
  assert.match(kit.lines.join('\n'), /^the log could not upload an object: .+$/)
  await attached.close()
  await until('its series are gone', async () => !(await kit.store.metrics()).includes('log="0"'))
})
