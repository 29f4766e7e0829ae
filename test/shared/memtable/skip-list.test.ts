/**
 * Goal: a list of a memtable is in order and is searched right, and its lanes are those of a skip
 * list: a search that goes on along the chain would hide a key that the lanes have lost.
 * Method: thousands of keys in several orders, with new versions among them, against a sorted array.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { LaneBlocks } from '../../../src/shared/memtable/lane-blocks.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { LIST } from '../../../src/shared/memtable/memtable-layout.ts'
import { SearchKey } from '../../../src/shared/memtable/row-nodes.ts'
import { SkipList } from '../../../src/shared/memtable/skip-list.ts'
import { Random, shuffled } from '../../support/random.ts'
import { topicPartition } from '../../support/rows/row-keys.ts'

const builder = new KeyBuilder()
const TP = topicPartition(new Uint8Array(16).fill(7), 3)
const KIND = Buffer.from('kind')
const PREFIX_BYTES = { extent: 21, record: 22 + KIND.length, object: 1 }
const COUNT = 5000

/** Keys in ascending order. */
const KINDS: Record<keyof typeof PREFIX_BYTES, Uint8Array[]> = {
  extent: numbers(i => builder.extent(TP, i * 100 + (i % 7)).slice()),
  // Equal in their first 28 bytes, and of several lengths.
  record: numbers(i => {
    const key = Buffer.from(
      `${'a'.repeat(i % 3 === 0 ? 26 : 29)}${String(i >> 2).padStart(4, '0')}`,
    )
    return builder.record(TP, KIND, key.subarray(0, key.length - (i % 4)))
  }),
  object: numbers(i => {
    const id = Buffer.alloc(16, 1)
    id.writeUInt32BE(i, (i % 2) * 8)
    return builder.object(id).slice()
  }),
}

function numbers(keyOf: (i: number) => Uint8Array): Uint8Array[] {
  const keys = Array.from({ length: COUNT }, (_, i) => keyOf(i)).sort(Buffer.compare)
  return keys.filter((key, i) => i === 0 || Buffer.compare(key, keys[i - 1]) !== 0)
}

/** Runs of keys in order, at random places. */
function inRuns(keys: readonly Uint8Array[]): Uint8Array[] {
  const runs = Array.from({ length: Math.ceil(keys.length / 300) }, (_, i) =>
    keys.slice(i * 300, i * 300 + 300),
  )
  return shuffled(runs, 3).flat()
}

/** As the rows of batches come: random keys, those of one batch in order. */
function inBatches(keys: readonly Uint8Array[]): Uint8Array[] {
  const random = shuffled(keys, 7)
  const batches = Array.from({ length: Math.ceil(keys.length / 500) }, (_, i) =>
    random.slice(i * 500, i * 500 + 500).sort(Buffer.compare),
  )
  return batches.flat()
}

const ORDERS: Record<string, (keys: readonly Uint8Array[]) => Uint8Array[]> = {
  ascending: keys => [...keys],
  descending: keys => [...keys].reverse(),
  shuffled: keys => shuffled(keys, 5),
  'in runs': inRuns,
  'in batches': inBatches,
}

/** A lane as the nodes of its keys, block by block. */
type Lane = number[][]

/** The lanes of a list, from lane 0 up. Asserts the invariants of skip-list.ts on the way. */
function verifiedLanes(memtable: Memtable, list: number): Lane[] {
  const { nodes } = memtable
  const blocks = new LaneBlocks(nodes)
  const key = new SearchKey()
  const lanes: Lane[] = []
  let promoted: number[] = []
  let head = new SkipList(nodes).top(list + LIST.lanes)
  for (let number = blocks.lane(head); number >= 0; number--) {
    const lane: Lane = []
    const targets: number[] = []
    const chain: number[] = []
    let before = 0
    for (let block = head; block !== 0; block = blocks.next(block)) {
      const count = blocks.count(block)
      assert.equal(blocks.lane(block), number)
      assert.ok(count <= blocks.room(block) && (count > 0 || block === head), `${count} entries`)
      chain.push(block)
      lane.push(Array.from({ length: count }, (_, place) => blocks.nodeAt(block, place)))
      for (const [place, node] of lane[lane.length - 1].entries()) {
        nodes.keyInto(node, key)
        assert.ok(before === 0 || nodes.compare(before, key) < 0, `lane ${number} ascends`)
        assert.equal(blocks.compare(block, place, key, false), 0, 'an entry has words of its key')
        assert.equal(blocks.countBelow(block, key, false), place)
        targets.push(blocks.target(block, place))
        before = node
      }
    }
    const begun = chain.slice(1).filter(block => promoted.includes(block))
    assert.deepEqual(begun, promoted, `each key of lane ${number + 1} begins a block below`)
    promoted = targets
    lanes.unshift(lane)
    head = blocks.targetBefore(head, 0)
  }
  assert.equal(head, 0)
  const oldest: number[] = []
  for (let node = memtable.firstNode(list); node !== 0; node = nodes.next(oldest.at(-1) ?? 0)) {
    oldest.push(nodes.oldestVersion(node))
  }
  assert.deepEqual(lanes[0].flat(), oldest, 'lane 0 has every key')
  return lanes
}

function lanesOfOffsets(offsets: readonly number[]): Lane[] {
  const memtable = new Memtable(new SharedArrayBuffer(8_388_608))
  for (const [i, offset] of offsets.entries()) {
    const key = builder.extent(TP, offset)
    assert.ok(memtable.writer.insert(key, 0, key.length, i + 1, false, key, 0, 0))
  }
  return verifiedLanes(memtable, memtable.firstList)
}

const OFFSETS = Array.from({ length: 40_000 }, (_, i) => i)

test('a seeded coin promotes about one key in 32, and full blocks overflow', () => {
  const lanes = lanesOfOffsets(shuffled(OFFSETS, 9))
  const [lowest, first, second] = lanes.map(lane => lane.flat().length)
  assert.ok(first > lowest / 40 && first < lowest / 26, `${first} of ${lowest} keys in lane 1`)
  assert.ok(second > first / 64 && second < first / 16, `${second} of ${first} keys in lane 2`)
  assert.ok(lanes[0].length > first + 1, 'some blocks begin with a key that was not promoted')
  assert.deepEqual(lanesOfOffsets(shuffled(OFFSETS, 9)), lanes, 'the same heights again')
})

test('appended keys are promoted by count, and leave full blocks', () => {
  const lanes = lanesOfOffsets(OFFSETS)
  const sizes = lanes.map(lane => [...new Set(lane.slice(0, -1).map(block => block.length))])
  assert.deepEqual(sizes, [[333], [64], []])
  assert.equal(lanes[1].flat().length, lanes[0].length - 1)
})

test('keys that the lanes had no room for are found along the chain', () => {
  const memtable = new Memtable(new SharedArrayBuffer(65_536))
  const search = new SearchKey()
  const inserted = shuffled(OFFSETS.slice(0, 3000), 2).filter((offset, i) => {
    const key = builder.extent(TP, offset)
    return memtable.writer.insert(key, 0, key.length, i + 1, false, key, 0, 0)
  })
  const list = memtable.firstList
  let missed = 0
  for (const offset of inserted) {
    const node = memtable.seekBefore(list, search.setNumber(offset + 1))
    assert.equal(memtable.nodes.keyWord(node, 1), offset)
    if (memtable.indexedBefore(list, search) !== node) missed++
  }
  assert.ok(missed > 100, `the lanes lack ${missed} keys`)
})

for (const [kind, keys] of Object.entries(KINDS)) {
  for (const [order, ordered] of Object.entries(ORDERS)) {
    test(`${kind} keys that come ${order}`, () => {
      const memtable = new Memtable(new SharedArrayBuffer(8_388_608))
      const random = new Random(1)
      let sequence = 0
      const versions = new Map<string, number[]>()
      const put = (key: Uint8Array): void => {
        memtable.writer.insert(key, 0, key.length, ++sequence, false, key, 0, 0)
        const name = Buffer.from(key).toString('hex')
        versions.set(name, [sequence, ...(versions.get(name) ?? [])])
      }
      const inserted: Uint8Array[] = []
      for (const key of ordered(keys)) {
        put(key)
        inserted.push(key)
        if (random.below(5) === 0) put(inserted[random.below(inserted.length)])
      }
      const prefixBytes = PREFIX_BYTES[kind as keyof typeof PREFIX_BYTES]
      const search = new SearchKey()
      const list = memtable.findList(search.set(keys[0], 0, prefixBytes))
      const { nodes } = memtable
      let node = memtable.firstNode(list)
      let before = 0
      for (const key of keys) {
        const rest = search.set(key, prefixBytes, key.length - prefixBytes)
        assert.equal(memtable.seekBefore(list, rest), before)
        assert.equal(memtable.indexedBefore(list, rest), before, 'by the lanes alone')
        assert.equal(memtable.seek(list, rest, sequence), node)
        const own = versions.get(Buffer.from(key).toString('hex')) ?? []
        for (const [i, version] of own.entries()) {
          assert.equal(nodes.compare(node, rest), 0)
          assert.equal(nodes.sequenceOf(node), version)
          assert.equal(nodes.isSuperseded(node), i > 0)
          assert.equal(memtable.seek(list, rest, version), node)
          assert.equal(memtable.find(key, version, new SearchKey()), node)
          before = node
          node = nodes.next(node)
        }
      }
      assert.equal(node, 0)
      assert.equal(memtable.lastNode(list), before)
      assert.ok(verifiedLanes(memtable, list).length > 1)
    })
  }
}
