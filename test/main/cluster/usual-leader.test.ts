/**
 * Goal: new members choose the leaders that members of wire version 1 choose, while one of those is
 * in the cluster.
 * Method: five made-up members with five shards.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KnownMembers } from '../../../src/main/cluster/member-book.ts'
import { usualLeader } from '../../../src/main/cluster/usual-leader.ts'
import { initialConfiguration } from '../../../src/main/replication/placement.ts'

const IDS = [1, 2, 3, 4, 5]
const BOOK = { list: { members: IDS.map(nodeId => ({ nodeId })) } } as unknown as KnownMembers

function leadersWith(versions: readonly (number | undefined)[]): unknown[] {
  const transport = { versionOf: (member: number) => versions[member - 1] }
  return IDS.map((_, shard) =>
    usualLeader(shard, initialConfiguration(shard, IDS, 3).voters, BOOK, transport),
  )
}

test('the old rule holds while one member speaks wire version 1', () => {
  assert.deepEqual(leadersWith([undefined, 2, 2, 2, 1]), [1, 3, 5, 1, 2])
  assert.deepEqual(leadersWith([undefined, 2, 2, 2, 2]), IDS)
})
