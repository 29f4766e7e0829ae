/** Goal: the invariants of readiness.ts. Method: made-up overviews of node 4, with one shard. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Overview } from '../../../src/main/node/overview.ts'
import { Readiness, type ReadinessOptions } from '../../../src/main/node/readiness.ts'
import { sleep } from '../../../src/shared/clock.ts'
import { simulateClock } from '../../support/simulated-clock.ts'

const FACTS = {
  members: [1, 2, 4],
  down: 0,
  replicas: [1, 2, 4],
  learner: 0,
  leader: 1 as number | null,
  committedSequence: 0,
  visibleSequence: 0,
  connects: 0,
}

/** @returns a function that changes some facts, and probes */
function newProbe(): (changes?: Partial<typeof FACTS>) => Promise<string> {
  const memberStatus = (): object[] =>
    facts.members.map(nodeId => ({ nodeId, isUp: nodeId !== facts.down }))
  const facts = { ...FACTS, nodeId: 4, memberStatus }
  const overview = async (): Promise<Overview> => {
    const { leader, committedSequence, learner } = facts
    const replicas = facts.replicas.map(id => ({
      nodeId: id,
      isVoter: id !== learner,
      lagEntries: 1,
    }))
    const shards = [{ shard: 0, leader, committedSequence, replicas }]
    return { nodeId: 4, members: memberStatus(), shards } as Overview
  }
  const options = { node: facts, shards: [facts], replicationFactor: 3, overview }
  const readiness = new Readiness(options as unknown as ReadinessOptions)
  return changes => {
    Object.assign(facts, changes)
    return readiness.state()
  }
}

test('a node needs every write up to a fixed target, and then stays ready', async () => {
  const probe = newProbe()
  assert.equal(await probe({ leader: null }), 'catching up')
  assert.equal(await probe({ leader: 1, committedSequence: 10 }), 'catching up')
  assert.equal(await probe({ committedSequence: 5000, visibleSequence: 9 }), 'catching up')
  assert.equal(await probe({ committedSequence: 9000, visibleSequence: 10 }), 'ok')
  assert.equal(await probe({ connects: 1, learner: 4 }), 'ok')
})

test('a node that reconnects gets a new target', async () => {
  const probe = newProbe()
  assert.equal(await probe({ committedSequence: 10 }), 'catching up')
  assert.equal(
    await probe({ connects: 1, committedSequence: 20, visibleSequence: 10 }),
    'catching up',
  )
  assert.equal(await probe({ visibleSequence: 20 }), 'ok')
})

test('a replacement is ready from its promotion until its removal', async () => {
  const probe = newProbe()
  assert.equal(await probe({ members: [1, 2, 3], replicas: [1, 2, 3], down: 3 }), 'not a member')
  assert.equal(await probe({ members: [1, 2, 3, 4] }), 'joining')
  assert.equal(await probe({ replicas: [1, 2, 3, 4], learner: 4 }), 'joining')
  assert.equal(await probe({ replicas: [1, 2, 4], learner: 0 }), 'ok')
  assert.equal(await probe({ members: [1, 2], replicas: [1, 2] }), 'not a member')
})

test('a standby is ready once a leader has confirmed its membership', async () => {
  const probe = newProbe()
  assert.equal(
    await probe({ members: [1, 2, 3, 4], replicas: [1, 2, 3], leader: null }),
    'catching up',
  )
  assert.equal(await probe({ leader: 1 }), 'ok')
})

test('a node that gets no replica becomes ready only if the shard has all its voters', async t => {
  const run = simulateClock(t)
  const [passedOver, needed] = [newProbe(), newProbe()]
  assert.equal(await passedOver({ members: [1, 2, 4, 5], replicas: [1, 2, 5] }), 'joining')
  assert.equal(await needed({ replicas: [1] }), 'joining')
  await run(sleep(10_000))
  assert.deepEqual([await passedOver(), await needed()], ['ok', 'joining'])
})
