/**
 * Goal: a read of records costs what it returns. Deletes and newer rows outside its range, and
 * other versions of its keys, cost no more than a search.
 * Method: counts of rows visited and blocks read, at one size and at ten times that size.
 * @slow
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { assertSameCosts, CountedShard, HOMES, namesOf } from './counted-shard.ts'

/** The costs of scans of the three rows `m…`, and of an empty range beside them. */
function scanCosts(shard: CountedShard, sequence?: number): Record<string, number> {
  const rows = namesOf('m', 3).map(key => `${key}=x`)
  const costOf = (gte: string, lt: string, reverse: boolean, expected: string[]): number =>
    shard.costOf(() => assert.deepEqual(shard.scan({ gte, lt, reverse }, sequence), expected))
  const costs = {
    forward: costOf('m', 'n', false, rows),
    reverse: costOf('m', 'n', true, rows.toReversed()),
    'empty, forward': costOf('n', 'o', false, []),
    'empty, reverse': costOf('k', 'l', true, []),
  }
  assert.ok(costs.forward >= 3, 'the rows of the range are counted')
  return costs
}

for (const home of HOMES) {
  describe(`in ${home}`, () => {
    test('a scan does not pay for deletes outside its range', () => {
      assertSameCosts(300, size => {
        const shard = new CountedShard(home)
        const others = [...namesOf('a', size), ...namesOf('z', size)]
        shard.change([...others, ...namesOf('m', 3)], 'x')
        shard.settle()
        shard.change(others, undefined)
        shard.settle()
        return scanCosts(shard)
      })
    })

    test('a scan at a snapshot does not pay for newer rows outside its range', () => {
      assertSameCosts(300, size => {
        const shard = new CountedShard(home)
        shard.change(namesOf('m', 3), 'x')
        const { sequence } = shard.shard
        shard.change([...namesOf('a', size), ...namesOf('z', size)], 'y')
        shard.change(namesOf('a', size), 'y', shard.placeOf(1))
        shard.settle()
        const all = shard.costOf(() => shard.scan({ gte: 'zz', reverse: false }, sequence))
        return { ...scanCosts(shard, sequence), 'to the end of the partition': all }
      })
    })

    test('scans and lookups do not pay for other versions of their keys', () => {
      assertSameCosts(300, size => {
        const shard = new CountedShard(home)
        const keys = namesOf('k', 5)
        shard.change(['other'], undefined)
        for (let sequence = 2; sequence <= size; sequence++) shard.change(keys, `${sequence}`)
        shard.settle()
        const costs: Record<string, number> = {}
        const snapshots = { none: 1, oldest: 2, middle: size / 2, newest: size }
        for (const [name, at] of Object.entries(snapshots)) {
          const rows = at === 1 ? [] : keys.map(key => `${key}=${at}`)
          costs[`forward, ${name}`] = shard.costOf(() => {
            assert.deepEqual(shard.scan({ reverse: false }, at), rows)
          })
          costs[`reverse, ${name}`] = shard.costOf(() => {
            assert.deepEqual(shard.scan({ reverse: true }, at), rows.toReversed())
          })
          costs[`lookups, ${name}`] = shard.costOf(() => {
            for (const key of keys) {
              const args = { place: shard.place, key: Buffer.from(key) }
              const value = shard.read('getRecord', args, at)
              assert.equal(value && Buffer.from(value).toString(), at === 1 ? undefined : `${at}`)
            }
          })
        }
        return costs
      })
    })

    test('every snapshot finds its version among many', () => {
      const shard = new CountedShard(home)
      const keys = ['a', 'a\0', 'b', 'c']
      const state = new Map<string, string>()
      const states: string[][] = []
      for (let sequence = 1; sequence <= 400; sequence++) {
        const changed = keys.filter((_, i) => i === 2 || (sequence > 50 * i && sequence % 3 !== i))
        const value = sequence % 7 === 0 ? undefined : `${sequence}`
        shard.change(changed, value)
        for (const key of changed) state.set(key, value === undefined ? '' : `${key}=${value}`)
        states.push(keys.flatMap(key => state.get(key) || []))
      }
      shard.settle()
      for (const [i, rows] of states.entries()) {
        assert.deepEqual(shard.scan({ reverse: false }, i + 1), rows)
        assert.deepEqual(shard.scan({ reverse: true }, i + 1), rows.toReversed())
        const found = keys.flatMap(key => {
          const value = shard.read(
            'getRecord',
            { place: shard.place, key: Buffer.from(key) },
            i + 1,
          )
          return value === undefined ? [] : `${key}=${Buffer.from(value)}`
        })
        assert.deepEqual(found, rows)
      }
    })
  })
}
