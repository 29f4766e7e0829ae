/**
 * The sessions of stored members begin when a broker becomes their coordinator.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetastoreError } from 'waymark'
import { clock } from 'waymark/internal'
import { groupKey, groupRow, memberCountOf } from '../../src/groups/rows.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { until } from '../support/wire-client.ts'
import { TIMES } from './consumer/fake-topics.ts'
import { Scene } from './scene.ts'

const { sessionMs: SESSION_MS } = TIMES

async function storedMembers(scene: Scene, groupId: string): Promise<number> {
  return memberCountOf(
    groupRow.decode((await scene.rowsOf(groupId).get(groupKey(groupId))) as Uint8Array),
  )
}

test('the first request after a session finds the silent members gone', async t => {
  const scene = await Scene.open(t)
  await scene.beat('new', { instanceId: 'pod' })
  await scene.joinClassic('classic')
  await scene.restart()
  scene.aheadMs += SESSION_MS
  const successor = await scene.beat('new', { instanceId: 'pod', memberId: 'successor' })
  assert.equal(successor.assignment?.topicPartitions[0].partitions.length, 2)
  await scene.commit('classic', ['t-0'])
  assert.equal((await scene.groups.describe('classic'))?.state, 'Empty')
})

test('a group that is read within the session has only the rest of it', async t => {
  const scene = await Scene.open(t)
  await scene.beat('new')
  await scene.joinClassic('classic')
  scene.aheadMs += 10 * SESSION_MS
  await scene.restart()
  scene.aheadMs += SESSION_MS / 2
  const delays = t.mock.method(clock, 'setTimeout')
  for (const id of ['new', 'classic']) {
    delays.mock.resetCalls()
    assert.equal((await scene.groups.describe(id))?.state, 'Stable')
    const sessions = delays.mock.calls.map(({ arguments: [, ms = 0] }) => ms)
    assert.ok(
      sessions.some(ms => ms > SESSION_MS / 4 && ms <= SESSION_MS / 2),
      String(sessions),
    )
  }
})

test('the time in which a group cannot be read is no silence', async t => {
  const scene = await Scene.open(t)
  const member = await scene.joinClassic('g')
  await scene.restart()
  scene.before.get = () => {
    scene.aheadMs += SESSION_MS
    throw new MetastoreError('UNAVAILABLE', 'no bucket')
  }
  await assert.rejects(scene.groups.heartbeat(member), { code: ERROR.COORDINATOR_NOT_AVAILABLE })
  scene.before.get = () => {
    scene.aheadMs += SESSION_MS
  }
  await scene.groups.heartbeat(member)
})

test('groups that nobody asks for become empty, within the limit of the memory', async t => {
  const groupBytes = 200_000
  const scene = await Scene.open(t, { groupBytes })
  const ids = Array.from({ length: 300 }, (_, i) => `g${i}`)
  for (const [i, id] of ids.entries()) {
    await (i % 2 === 0 ? scene.joinClassic(id) : scene.beat(id))
    // No coordinator has room for all of them.
    if (i % 30 === 29) await scene.restart()
  }
  await scene.groups.deleteIdle()
  assert.equal(scene.groups.memory.usedBytes, 0)
  assert.equal(await storedMembers(scene, 'g0'), 1)
  scene.aheadMs += SESSION_MS
  await until('no group has members', async () => {
    assert.ok(scene.groups.memory.usedBytes <= groupBytes)
    const counts = await Promise.all(ids.map(id => storedMembers(scene, id)))
    return counts.every(count => count === 0)
  })
})
