/**
 * Goal: a static member that misses a rebalance keeps its place until its own session ends.
 * Method: a group on a clock that the test moves. Sessions are longer than the rebalance timeout.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { atOnce } from '../../src/base/in-slices.ts'
import { type FakeGroup, fakeGroup, heartbeat, join, REBALANCE_MS, sync } from './fake-group.ts'

const SESSION_MS = 10 * REBALANCE_MS

function joinAs(fake: FakeGroup, groupInstanceId: string): ReturnType<typeof join> {
  return join(fake, { groupInstanceId, sessionTimeoutMs: SESSION_MS }, 5)
}

function instancesOf({ group }: FakeGroup): (string | null)[] {
  return group.row().members.map(({ groupInstanceId }) => groupInstanceId)
}

/** `a` leads and falls silent. `b` joins, and shares out the partitions after the timeout. */
async function groupWithoutA(): Promise<{ fake: FakeGroup; b: Awaited<ReturnType<typeof join>> }> {
  const fake = fakeGroup()
  const a = await joinAs(fake, 'a')
  await sync(fake, a, { [a.memberId]: 'all' })
  const joining = joinAs(fake, 'b')
  await fake.clock.pass(REBALANCE_MS)
  const b = await joining
  assert.equal(b.leader, b.memberId)
  assert.deepEqual(
    b.members.map(({ groupInstanceId }) => groupInstanceId),
    ['a', 'b'],
  )
  await sync(fake, b, { [a.memberId]: 'of a', [b.memberId]: 'of b' })
  return { fake, b }
}

test('it gets its share when it is back, without another rebalance', async () => {
  const { fake, b } = await groupWithoutA()
  await fake.clock.pass(3 * REBALANCE_MS)
  const a = await joinAs(fake, 'a')
  assert.equal(a.generationId, b.generationId)
  assert.equal(await sync(fake, a), 'of a')
  assert.equal(fake.group.state, 'Stable')
})

test('it is out when its session ends, counted from its last call', async () => {
  const { fake, b } = await groupWithoutA()
  await fake.clock.pass(SESSION_MS - REBALANCE_MS - 1)
  heartbeat(fake, b)
  assert.deepEqual(instancesOf(fake), ['a', 'b'])
  await fake.clock.pass(1)
  assert.deepEqual([instancesOf(fake), fake.group.state], [['b'], 'PreparingRebalance'])
})

test('no generation begins while only absent members are left', async () => {
  const { fake, b } = await groupWithoutA()
  atOnce(fake.group.leave([{ memberId: b.memberId, groupInstanceId: 'b' }]))
  await fake.clock.pass(3 * REBALANCE_MS)
  assert.deepEqual([instancesOf(fake), fake.group.state], [['a'], 'PreparingRebalance'])
  await fake.clock.pass(SESSION_MS)
  assert.deepEqual([fake.group.state, fake.clock.timers], ['Empty', 0])
})
