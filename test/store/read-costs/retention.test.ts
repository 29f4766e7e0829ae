/**
 * Goal: extents and terms that retention has dropped cost no read and no write more than a search.
 * Method: counts of rows visited and blocks read, after one number of them and ten times as many.
 * @slow
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { REMOVED_TOPIC_MS } from '../../../src/workers/writes/write-context.ts'
import { assertSameCosts, CountedShard, HOMES, type Home } from './counted-shard.ts'

const OUT_OF_RANGE = { code: 'OUT_OF_RANGE' }

/** A log of `size + kept` extents that begins `into` offsets after the end of the first `size`. */
function truncated(home: Home, size: number, kept: number, into: number): CountedShard {
  const shard = new CountedShard(home)
  shard.append(0, size + kept)
  shard.settle()
  shard.truncate(size * 10 + into)
  shard.settle()
  return shard
}

function costsOf(shard: CountedShard, calls: Record<string, () => void>): Record<string, number> {
  const costs = Object.entries(calls).map(([name, call]) => [name, shard.costOf(call)])
  return Object.fromEntries(costs)
}

/** Reads of a log with `kept` extents after `size` dropped ones; each checks its answer. */
function readsOf(shard: CountedShard, size: number, kept: number): Record<string, () => void> {
  const { tp } = shard
  const bases = Array.from({ length: kept }, (_, i) => (size + i) * 10)
  const list = (reverse: boolean, maxOffset = 2 ** 52): number[] => {
    const query = { tp, minOffset: 0, maxOffset, limit: 100, reverse, includeObject: false }
    return shard.read('listExtents', query).extents.map(({ baseOffset }) => baseOffset)
  }
  const findsFirst = (find: () => { baseOffset: number }) => (): void => {
    if (kept === 0) assert.throws(find, OUT_OF_RANGE)
    else assert.equal(find().baseOffset, bases[0])
  }
  const firstTerm = 3 * (kept === 0 ? size - 1 : size) + 1
  const validate = (from: number) => (): void => {
    const page = shard.read('validatePage', { tp, from, limit: 100, checkObjects: true })
    assert.deepEqual([page.anomalies, page.extentCount], [[], kept])
  }
  return {
    getOffsets: () =>
      assert.equal(shard.read('getOffsets', new ExtentsPlace(tp)).nextOffset, (size + kept) * 10),
    findByOffset: findsFirst(() => {
      return shard.read('findByOffset', { place: new ExtentsPlace(tp), offset: size * 5 })
    }),
    findByTimestamp: findsFirst(() => {
      return shard.read('findByTimestamp', { tp, timestamp: 0, minOffset: 0 })
    }),
    getOffsetForBytes: () => {
      assert.ok(shard.read('getOffsetForBytes', { tp, bytes: kept * 100 }) >= size * 10)
    },
    listExtents: () => assert.deepEqual(list(false), bases),
    'listExtents in reverse': () => assert.deepEqual(list(true), bases.toReversed()),
    'listExtents below the start': () => {
      assert.deepEqual([list(false, size * 5), list(true, size * 5)], [[], []])
    },
    getCompactionInfo: () => {
      const [info] = shard.read('getCompactionInfo', [{ tp, tombstoneRemovalBound: 0 }])
      assert.equal('dirtyRatio' in info && info.dirtyRatio, kept === 0 ? 0 : 1)
    },
    getLevelingInfo: () => {
      const spec = { tp, minExtentBytes: 101, maxRangeBytes: 200 }
      const [info] = shard.read('getLevelingInfo', [spec])
      assert.equal('ranges' in info && info.ranges.length, kept / 2)
    },
    validate: validate(0),
    'validate from below the start': validate(size * 5),
    getTermForOffset: () => {
      assert.equal(shard.read('getTermForOffset', { tp, offset: size * 10 }), firstTerm)
    },
    'getTermForOffset below the start': () => {
      assert.throws(() => shard.read('getTermForOffset', { tp, offset: 5 }), OUT_OF_RANGE)
    },
    'getEndOffsetForTerm of a dropped term': () => {
      const start = ((firstTerm - 1) / 3) * 10
      assert.equal(shard.read('getEndOffsetForTerm', { tp, term: 1 }), start)
    },
  }
}

for (const home of HOMES) {
  describe(`in ${home}, dropped extents and terms cost nothing`, () => {
    for (const [start, into] of [
      ['with', 0],
      ['inside', 4],
    ] as const) {
      test(`when the log starts ${start} an extent`, () => {
        assertSameCosts(150, size => {
          const shard = truncated(home, size, 10, into)
          return costsOf(shard, {
            ...readsOf(shard, size, 10),
            'replaceObjects from below the start': () =>
              shard.replace(size * 10 - 20, size * 10 + 9),
            setStartOffset: () => shard.truncate(size * 10 + 25),
            addObjects: () => shard.append(size + 10, 1),
            removeTopics: () => assert.ok(shard.removeStep()),
          })
        })
      })
    }

    test('when nothing is left', () => {
      assertSameCosts(150, size => {
        const shard = truncated(home, size, 0, 0)
        const empty = costsOf(shard, readsOf(shard, size, 0))
        const addObjects = shard.costOf(() => shard.append(size, 2))
        return { ...empty, addObjects }
      })
    })
  })
}

for (const home of HOMES) {
  test(`in ${home}, replaced extents cost nothing going forward, nor at the end of a log`, () => {
    assertSameCosts(100, size => {
      const shard = new CountedShard(home)
      const { tp } = shard
      shard.append(0, 2 * size)
      shard.settle()
      shard.replace(0, size * 10 - 1)
      shard.replace(size * 10, size * 20 - 1)
      shard.settle()
      const all = { minOffset: 0, maxOffset: 2 ** 52, limit: 9, reverse: false }
      const spec = { tp, tombstoneRemovalBound: 0, minExtentBytes: 101, maxRangeBytes: 200 }
      return costsOf(shard, {
        getOffsets: () =>
          assert.equal(shard.read('getOffsets', new ExtentsPlace(tp)).nextOffset, size * 20),
        listExtents: () => {
          const { extents } = shard.read('listExtents', { ...all, tp, includeObject: false })
          assert.deepEqual(
            extents.map(({ baseOffset }) => baseOffset),
            [0, size * 10],
          )
        },
        getCompactionInfo: () => shard.read('getCompactionInfo', [spec]),
        getLevelingInfo: () => shard.read('getLevelingInfo', [spec]),
        replaceObjects: () => shard.replace(0, size * 20 - 1),
      })
    })
  })
}

test('the term of an offset is found without a walk through the later terms', () => {
  assertSameCosts(100, size => {
    const shard = new CountedShard('a memtable')
    shard.append(0, size)
    const termAt = (offset: number) => shard.read('getTermForOffset', { tp: shard.tp, offset })
    for (let n = 0; n < size; n++) assert.equal(termAt(n * 10 + (n % 10)), 3 * n + 1)
    return { getTermForOffset: shard.costOf(() => termAt(25)) }
  })
})

test('the terms of a topic that was removed and written again are found among its old ones', () => {
  const shard = new CountedShard('a memtable')
  shard.append(0, 100)
  while (!shard.removeStep());
  shard.now += REMOVED_TOPIC_MS
  shard.append(0, 20)
  for (let first = 0; first < 20; first++) {
    shard.truncate(first * 10)
    const { tp } = shard
    assert.equal(shard.read('getEndOffsetForTerm', { tp, term: 0 }), first * 10)
    assert.equal(shard.read('getTermForOffset', { tp, offset: first * 10 }), 3 * first + 1)
    assert.equal(shard.read('getTermForOffset', { tp, offset: 199 }), 58)
  }
})
