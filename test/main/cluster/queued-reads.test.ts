/**
 * Goal: forwarded reads wait for room in their order, within limits, and stop no write for long.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  QUEUED_BYTES_MAX,
  QUEUED_READS_MAX,
  QueuedReads,
  WRITE_WAIT_MS,
} from '../../../src/main/cluster/queued-reads.ts'
import { CallLimits } from '../../../src/main/threads/call-limits.ts'
import { clock } from '../../../src/shared/clock.ts'

/** A write of an unknown kind may change everything. */
const WRITE = Uint8Array.of(255, 0, 0, 0)
const DUE_MS = 10_000

/** The connection takes one read, which is in flight. */
function fullConnection(t: TestContext) {
  const now = t.mock.method(clock, 'monotonicMs', () => 0).mock
  const timers = t.mock.method(clock, 'setTimeout', () => ({})).mock
  t.mock.method(clock, 'clear', () => {})
  const sent: number[] = []
  const errors: string[] = []
  const inFlight: ((response: Uint8Array) => void)[] = []
  const client = {
    leader: { nodeId: 2, term: 1 },
    resumeWrites() {},
    read(_: number, [id]: Uint8Array) {
      sent.push(id)
      return new Promise<Uint8Array>(resolve => inFlight.push(resolve))
    },
  }
  const reads = new QueuedReads({ hasRoom: () => inFlight.length === 0 } as never, [client])
  const send = (id: number, more: object = {}, bytes = Uint8Array.of(id)) => {
    const read = { name: 'listPartitions', ...more } as never
    reads
      .send({ shard: 0, leader: 2, read, bytes, dueMs: DUE_MS })
      .catch(error => errors.push(`${id} ${error.code}`))
  }
  send(0)
  return {
    ...{ reads, client, sent, send, now },
    respond: () => inFlight.shift()?.(new Uint8Array()),
    /** @returns the new errors */
    async sweepAt(nowMs: number) {
      t.mock.method(clock, 'monotonicMs', () => nowMs, { times: 1 })
      timers.calls.at(-1)?.arguments[0]?.()
      await nextTurn()
      return errors.splice(0)
    },
  }
}

test('a new read does not pass those that wait, and an aborted one is not sent', async t => {
  const { send, sent, respond } = fullConnection(t)
  const limits = new CallLimits({})
  send(1, { limits })
  send(2)
  limits.end(new Error('aborted'))
  respond()
  send(3)
  await nextTurn()
  assert.deepEqual(sent, [0, 2])
  respond()
  await nextTurn()
  assert.deepEqual(sent, [0, 2, 3])
})

test('a read leaves for a write that has waited, at its time, and for another leader', async t => {
  const { reads, client, send, sweepAt } = fullConnection(t)
  send(1, { name: 'planFetch', args: [{ call: { passesWrites: true } }] })
  assert.equal(reads.holdsUp(0, WRITE), false)
  send(2)
  assert.deepEqual(await sweepAt(WRITE_WAIT_MS), [])
  assert.equal(reads.holdsUp(0, WRITE), true)
  assert.deepEqual(await sweepAt(WRITE_WAIT_MS), ['2 OVERLOADED'])
  assert.equal(reads.holdsUp(0, WRITE), false)
  assert.deepEqual(await sweepAt(DUE_MS), ['1 OVERLOADED'])
  send(3)
  client.leader = { nodeId: 3, term: 2 }
  assert.deepEqual(await sweepAt(0), ['3 UNAVAILABLE'])
})

test('the queue is bounded in bytes and in reads', async t => {
  const { send, sweepAt, now } = fullConnection(t)
  send(1, {}, new Uint8Array(QUEUED_BYTES_MAX))
  send(2)
  assert.deepEqual(await sweepAt(0), ['2 OVERLOADED'])
  await sweepAt(DUE_MS)
  now.restore()
  for (let id = 0; id <= QUEUED_READS_MAX; id++) send(id, {}, WRITE)
  assert.deepEqual(await sweepAt(0), [`${QUEUED_READS_MAX} OVERLOADED`])
})
