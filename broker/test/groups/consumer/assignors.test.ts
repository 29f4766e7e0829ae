/** The assignors, for random members and topics, and from a random assignment before. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { atOnce } from '../../../src/base/in-slices.ts'
import { ASSIGNORS, type Subscriber } from '../../../src/groups/consumer/assignors.ts'
import {
  countOf,
  forEachPartition,
  PartitionMap,
} from '../../../src/groups/consumer/partition-map.ts'

const RUNS = { numRuns: Number(process.env.WAYMARK_PROPERTY_RUNS ?? 300) }

/** @param isAlike all members have all topics */
function groups(isAlike: boolean): fc.Arbitrary<Subscriber[]> {
  const owners = fc.array(fc.array(fc.nat(7), { minLength: 1, maxLength: 12 }), { maxLength: 4 })
  const masks = fc.array(isAlike ? fc.constant(15) : fc.nat(15), { minLength: 1, maxLength: 6 })
  return fc.tuple(owners, masks).map(([byTopic, byMember]) => {
    const topics = byTopic.map(({ length }, i) => ({ topicId: `t${i}`, partitions: length }))
    return byMember.map((mask, index) => ({
      ...{ memberId: `m${index}`, instanceId: null },
      topics: topics.filter((_, i) => mask & (1 << i)),
      target: topics.map(({ topicId }, i) => ({
        topicId,
        partitions: [...byTopic[i].keys()].filter(partition => byTopic[i][partition] === index),
      })),
    }))
  })
}

function assign(name: string, members: readonly Subscriber[]): Subscriber[] {
  const walk = ASSIGNORS.get(name)?.(members)
  const targets = walk === undefined ? [] : atOnce(walk)
  return members.map((member, i) => ({ ...member, target: targets[i] }))
}

function has({ topics }: Subscriber, topicId: string): boolean {
  return topics.some(topic => topic.topicId === topicId)
}

for (const name of ASSIGNORS.keys()) {
  test(`${name} gives each partition to one subscriber, and keeps its own result`, () => {
    const property = fc.property(groups(false), before => {
      const members = assign(name, before)
      const given = members.flatMap(member =>
        member.target.flatMap(({ topicId, partitions }) => {
          assert.ok(has(member, topicId))
          return partitions.map(partition => `${topicId} ${partition}`)
        }),
      )
      const all = [...new Set(members.flatMap(({ topics }) => topics))].flatMap(topic =>
        Array.from({ length: topic.partitions }, (_, i) => `${topic.topicId} ${i}`),
      )
      assert.deepEqual(given.sort(), all.sort())
      assert.deepEqual(assign(name, members), members)
    })
    fc.assert(property, RUNS)
  })
}

test('uniform leaves no member two ahead of one that could take a partition of it', () => {
  const property = fc.property(groups(false), before => {
    const members = assign('uniform', before)
    for (const { target } of members) {
      const takers = members.filter(other => target.some(({ topicId }) => has(other, topicId)))
      for (const taker of takers) assert.ok(countOf(target) <= countOf(taker.target) + 1)
    }
  })
  fc.assert(property, RUNS)
})

test('uniform moves as few partitions as it can among members with the same topics', () => {
  const property = fc.property(groups(true), before => {
    let kept = 0
    for (const [i, { target }] of assign('uniform', before).entries()) {
      const had = new PartitionMap(before[i].target)
      forEachPartition(target, (topicId, partition) => {
        if (had.has(topicId, partition)) kept++
      })
    }
    const total = before[0].topics.reduce((sum, { partitions }) => sum + partitions, 0)
    const counts = before.map(({ target }) => countOf(target)).sort((a, b) => b - a)
    const quotaOf = (rank: number): number => Math.ceil((total - rank) / before.length)
    assert.equal(
      kept,
      counts.reduce((sum, count, i) => sum + Math.min(count, quotaOf(i)), 0),
    )
  })
  fc.assert(property, RUNS)
})

test('range cuts topics alike, and orders static members by their instance ids', () => {
  const topics = ['t', 'u'].map(topicId => ({ topicId, partitions: 7 }))
  const ids = [
    ['a', null],
    ['b', 'second'],
    ['c', 'first'],
  ] as const
  const members = ids.map(([memberId, instanceId]) => ({
    memberId,
    instanceId,
    topics,
    target: [],
  }))
  assert.deepEqual(
    assign('range', members).map(({ target }) =>
      target.map(({ partitions }) => partitions.join('')),
    ),
    [
      ['56', '56'],
      ['34', '34'],
      ['012', '012'],
    ],
  )
})
