/**
 * Goal: a node asks witnesses that do not share its trouble.
 * Method: choices among made-up members.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Surroundings, WitnessChoice } from '../../../src/main/cluster/witness-choice.ts'

/** @param racks a letter for each member; '-' for none */
function around(nodeId: number, racks: string, voters: readonly number[]): Surroundings {
  const members = Array.from(racks, (_, i) => i + 1)
  const able = members.filter(member => member !== nodeId)
  const rackOf = (member: number): string | undefined =>
    racks[member - 1] === '-' ? undefined : racks[member - 1]
  return { nodeId, members, able, voters: new Set(voters), rackOf }
}

const ZONES = 'aaaaabbbbbccccc'

test('all other racks are asked alike, with the voters in them', () => {
  const chosen = new WitnessChoice().choose(around(3, ZONES, [3, 8, 13]))
  assert.deepEqual(new Set(chosen), new Set([8, 10, 11, 13]))
})

test('the own rack only makes up the number of two', () => {
  assert.deepEqual(new WitnessChoice().choose(around(2, 'aaaab', [1, 2, 5])), [5, 1])
  assert.equal(new WitnessChoice().choose(around(2, 'aaaaa', [1, 2, 3])).length, 4)
})

test('for a link, the rack of its other end is no measure either', () => {
  const chosen = new WitnessChoice(8).choose(around(3, ZONES, [3, 8, 13]))
  assert.deepEqual(new Set(chosen.map(member => ZONES[member - 1])), new Set('c'))
})

test('without racks, two near voters are asked, and two far members', () => {
  const surroundings = around(3, '-'.repeat(15), [1, 2, 3, 4, 5])
  assert.deepEqual(new WitnessChoice().choose(surroundings), [2, 11, 4, 10])
})

test('members that have failed give way to others, until all have', () => {
  const [choice, surroundings] = [new WitnessChoice(), around(3, '-----', [1, 2, 3, 4, 5])]
  for (const member of [1, 2, 4]) choice.noteFailure(member)
  assert.deepEqual(choice.choose(surroundings), [5, 2])
  choice.noteFailure(5)
  assert.equal(choice.choose(surroundings).length, 4)
})
