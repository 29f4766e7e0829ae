/** Goal: a fetch counts for the read latency of the status page, but its wait does not. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LATENCY, ThreadCounts } from '../../../src/main/base/thread-counts.ts'
import { append } from '../../store/append/calls.ts'
import { openStore, TP } from '../../store/threads/actor.ts'
import { until } from '../../support/until.ts'

test('a fetch is timed once, before it waits', async t => {
  await using own = await openStore()
  const { store } = own
  await store.metrics()
  const { mock } = t.mock.method(ThreadCounts.prototype, 'addLatency')
  const timed = () => mock.calls.filter(call => call.arguments[0] === LATENCY.read).length
  const fetching = store.planFetch([{ topicPartition: TP, offset: 0 }], { waitMs: 3_600_000 })
  await until('the first plan is timed', () => timed() === 1)
  await append(store, {})
  await fetching
  assert.equal(timed(), 1)
})
