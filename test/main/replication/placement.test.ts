/**
 * Goal: a group moves to other voters in steps, and always has a majority with its log.
 * Method: single steps from many configurations, and whole moves.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { EMPTY_CONF_STATE } from '../../../src/main/raft/configuration.ts'
import {
  initialConfiguration,
  nextVoters,
  placementStep,
  preferredLeader,
} from '../../../src/main/replication/placement.ts'

const voters = (...ids: number[]) => ({ ...EMPTY_CONF_STATE, voters: ids })
const all = (): number => 1000

test('new members learn first, and vote when they have caught up', () => {
  const learns = placementStep(voters(1, 2, 3), [1, 2, 4], 1000, all)
  assert.deepEqual(learns, {
    transition: 'auto',
    changes: [{ operation: 'learner', member: 4 }],
  })
  const learning = { ...voters(1, 2, 3), learners: [4] }
  for (const match of [0, 1, 743]) {
    const late = placementStep(learning, [1, 2, 4], 1000, id => (id === 4 ? match : 1000))
    assert.deepEqual(late, 'wait')
  }
  const young = placementStep(learning, [1, 2, 4], 10, id => (id === 4 ? 0 : 10))
  assert.deepEqual(young, 'wait', 'nothing was heard of it')
  assert.deepEqual(
    placementStep(learning, [1, 2, 4], 1000, id => (id === 4 ? 744 : 1000)),
    {
      transition: 'auto',
      changes: [
        { operation: 'voter', member: 4 },
        { operation: 'remove', member: 3 },
      ],
    },
  )
})

test('the next step waits for a joint configuration, and removes learners that are left over', () => {
  const joint = { ...voters(1, 2, 4), votersOutgoing: [1, 2, 3] }
  assert.deepEqual(placementStep(joint, [1, 2, 4], 9, all), 'wait')
  assert.deepEqual(placementStep(voters(1, 2, 4), [1, 2, 4], 9, all), 'done')
  const left = placementStep({ ...voters(1, 2), learners: [7] }, [1, 2], 9, all)
  assert.ok(typeof left === 'object')
})

test('voters and leaders are spread evenly', () => {
  const nodes = [2, 3, 5, 8, 13]
  const groups = Array.from({ length: 10 }, (_, group) => initialConfiguration(group, nodes, 3))
  const leaders = groups.map(({ voters: of }, group) => preferredLeader(group, of, nodes))
  for (const node of nodes) {
    assert.equal(groups.filter(({ voters: of }) => of.includes(node)).length, 6)
    assert.equal(leaders.filter(leader => leader === node).length, 2)
  }
})

test('with up to 64 members, no member leads two shards more than another', () => {
  for (let count = 1; count <= 64; count++) {
    const nodes = Array.from({ length: count }, (_, i) => 3 * i + 1)
    for (const factor of [1, 3, 5].filter(factor => factor <= count)) {
      const led = new Map(nodes.map(node => [node, 0]))
      for (let group = 0; group < 2 * count + 1; group++) {
        const { voters: of } = initialConfiguration(group, nodes, factor)
        const leader = preferredLeader(group, of, nodes) ?? 0
        led.set(leader, (led.get(leader) ?? 0) + 1)
        assert.ok(Math.max(...led.values()) - Math.min(...led.values()) <= 1, `${count} members`)
      }
    }
  }
})

test('a dead member does not become a voter, but stays one', () => {
  assert.deepEqual(nextVoters(3, [2, 3, 4, 1], [1, 2, 3]), [2, 3, 4])
  assert.deepEqual(nextVoters(3, [2, 3, -4, 1], [1, 2, 3]), [2, 3, 1])
  assert.deepEqual(nextVoters(3, [2, -3, 4, 1], [1, 2, 3]), [2, 3, 4])
  assert.equal(nextVoters(3, [2, -4, 1], [1, 2, 3]), undefined)
})
