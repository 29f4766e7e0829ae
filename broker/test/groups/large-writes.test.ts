/**
 * A write of a group fits the least memtable, or is refused with a code at which clients give up.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { Scene } from './scene.ts'

const LONG_ID = 'g'.repeat(1024)

function placesOf(name: string, length: number): string[] {
  return Array.from({ length }, (_, i) => `${name}-${i}`)
}

test('a commit that fits no write is refused whole, and one of 3 MiB fits', async t => {
  const scene = await Scene.open(t)
  for (const count of [5000, 40_000]) {
    const code = ERROR.INVALID_COMMIT_OFFSET_SIZE
    await assert.rejects(scene.commit(LONG_ID, placesOf('t', count)), { code })
  }
  assert.deepEqual(await scene.offsets(LONG_ID), [])
  for (const id of [LONG_ID, 'g']) {
    const count = Math.floor((3 * 2 ** 20) / (id.length + 150))
    await scene.commit(id, placesOf('t', count))
    assert.equal((await scene.offsets(id)).length, count)
  }
})

test('more offsets can be deleted than fit a write, alone or with their group', async t => {
  const scene = await Scene.open(t)
  const names = ['t', 'u']
  const fill = (): Promise<unknown> =>
    Promise.all(names.map(name => scene.commit(LONG_ID, placesOf(name, 2500))))
  await fill()
  await scene.groups.deleteOffsets(LONG_ID, await scene.groups.offsets(LONG_ID))
  assert.deepEqual(await scene.offsets(LONG_ID), [])
  await fill()
  await scene.groups.delete(LONG_ID)
  assert.deepEqual(await scene.offsets(LONG_ID), [])
})

test('a join that changes more members than fit a write is refused, and the others go on', async t => {
  const scene = await Scene.open(t)
  const padding = Array.from({ length: 8 }, (_, i) => String(i).repeat(30_000))
  const members = Array.from({ length: 20 }, (_, i) => ({
    memberId: `m${i}`,
    subscribedTopicNames: [`own${i}`, ...padding],
  }))
  const epochs: number[] = []
  for (const member of members) {
    scene.topics.set(member.subscribedTopicNames[0], 2)
    epochs.push((await scene.beat('g', member)).memberEpoch)
  }
  // It would take a partition from each of them.
  const greedy = { memberId: 'greedy', subscribedTopicRegex: 'own.*', serverAssignor: 'range' }
  const joining = scene.beat('g', { ...greedy, subscribedTopicNames: [] })
  await assert.rejects(joining, { code: ERROR.GROUP_MAX_SIZE_REACHED })
  const answer = await scene.beat('g', { ...members[0], memberEpoch: epochs[0] })
  assert.equal(answer.assignment?.topicPartitions[0].partitions.length, 2)
  assert.equal((await scene.groups.describe('g'))?.consumers?.length, 20)
})
