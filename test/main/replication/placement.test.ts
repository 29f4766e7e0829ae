/**
 * Goal: a group moves to other voters in steps, and always has a majority with its log.
 * Method: single steps from many configurations, and whole moves.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { EMPTY_CONF_STATE } from '../../../src/main/raft/configuration.ts'
import {
  candidatesOf,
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
  for (const match of [0, 1, 999]) {
    const late = placementStep(learning, [1, 2, 4], 1000, id => (id === 4 ? match : 1000))
    assert.deepEqual(late, 'wait')
  }
  const young = placementStep(learning, [1, 2, 4], 10, id => (id === 4 ? 0 : 10))
  assert.deepEqual(young, 'wait', 'nothing was heard of it')
  assert.deepEqual(placementStep(learning, [1, 2, 4], 1000, all), {
    transition: 'auto',
    changes: [
      { operation: 'voter', member: 4 },
      { operation: 'remove', member: 3 },
    ],
  })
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

/** All ways to divide so many members into racks, as the sizes of the racks. */
function* divisions(members: number, sizeMax = members): Generator<number[]> {
  if (members === 0) yield []
  for (let size = Math.min(members, sizeMax); size > 0; size--) {
    for (const rest of divisions(members - size, size)) yield [size, ...rest]
  }
}

test('up to 15 members in any racks: voters are in as many racks as there can be', () => {
  for (let count = 1; count <= 15; count++) {
    const ids = Array.from({ length: count }, (_, i) => i + 1)
    for (const sizes of divisions(count)) {
      const racks = sizes.flatMap((size, rack) => new Array<string>(size).fill(`rack ${rack}`))
      const rackOf = (id: number): string => racks[id - 1]
      const votes = new Map(ids.map(id => [id, 0]))
      for (let group = 0; group < 2 * count; group++) {
        const candidates = candidatesOf(group, ids, rackOf)
        assert.equal(String(candidates.toSorted((a, b) => a - b)), String(ids))
        for (const factor of [2, 3, 5]) {
          const chosen = candidates.slice(0, factor)
          assert.equal(new Set(chosen.map(rackOf)).size, Math.min(factor, sizes.length))
          // Members that know no racks want the same leader.
          assert.equal(preferredLeader(group, chosen, ids), ids[group % count])
        }
        for (const id of candidates.slice(0, 3)) votes.set(id, (votes.get(id) as number) + 1)
      }
      if (new Set(sizes).size === 1) assert.equal(new Set(votes.values()).size, 1, `${sizes}`)
    }
  }
})

test('racks count only if all members have one, and one that is down gives way in its rack', () => {
  const ids = [1, 2, 3, 4, 5, 6]
  const rackOf = (id: number): string => 'aabbcc'[id - 1]
  assert.deepEqual(candidatesOf(1, ids, rackOf), [2, 4, 6, 1, 3, 5])
  assert.deepEqual(candidatesOf(1, ids, rackOf, id => id === 4).slice(0, 3), [2, 3, 6])
  assert.deepEqual(
    candidatesOf(1, ids, id => 'aabbc'[id - 1]),
    [2, 3, 4, 5, 6, 1],
  )
})
