/** Goal: two shards of one family are related exactly if a partition can be in both. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { kinshipOf, type PlacedShard } from '../../../../src/workers/io/garbage/kinship.ts'

function clusterOf(
  name: string,
  count: number,
  source?: PlacedShard[],
  sequence = 0,
): PlacedShard[] {
  const shards = Array.from({ length: count }, (_, i) => `${name}${i}`)
  return shards.map((shard, i) => {
    const parent = source?.[i % source.length].origin
    const ancestors = parent ? [{ shard: parent.shard, sequence }, ...parent.ancestors] : []
    return { origin: { shard, ancestors }, shards }
  })
}

const root = clusterOf('root', 2)
const split = clusterOf('split', 4, root)
const copy = clusterOf('copy', 4, split, 7)

test('shards are related if a hash can fall into both, whatever their counts', () => {
  const family = [root, split, copy, clusterOf('six', 6, root), clusterOf('twelve', 12, split)]
  const hashes = [...new Array(12).keys()]
  for (const [a, b] of family.flatMap(one => family.map(other => [one, other]))) {
    for (const own of a) {
      const expected = hashes
        .filter(hash => a[hash % a.length] === own)
        .map(hash => b[hash % b.length])
      assert.deepEqual(new Set(b.filter(other => kinshipOf(own, other))), new Set(expected))
    }
  }
})

test('every relative but a descendant is an elder, and an unknown order keeps all', () => {
  assert.deepEqual(kinshipOf(split[3], copy[3]), { sharedUpTo: 7, isElder: false })
  assert.deepEqual(kinshipOf(copy[3], split[3]), { sharedUpTo: 7, isElder: true })
  assert.deepEqual(kinshipOf(root[1], copy[3]), { sharedUpTo: 0, isElder: false })
  assert.equal(kinshipOf(split[3], clusterOf('sibling', 2, root)[1])?.isElder, true)
  assert.deepEqual(kinshipOf(split[3], { ...copy[1], shards: [] }), {
    sharedUpTo: 0,
    isElder: true,
  })
})
