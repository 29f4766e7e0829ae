/**
 * Goal: the invariants of shared-ids.ts, and which shards its stock covers.
 * Method: shards of the test's own, which hold or fail their writes, and a clock that it moves.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ByteReader } from '../../../src/codec/bytes.ts'
import { MetastoreError } from '../../../src/index.ts'
import { readIds } from '../../../src/main/api/id-stock.ts'
import { SharedIds } from '../../../src/main/api/shared-ids.ts'
import { mockClock } from '../../support/mock-clock.ts'

const TTL_MS = 3_600_000

class FakeShard {
  /** An id is here twice if it was written twice. */
  readonly rows: string[] = []
  before: () => unknown = () => {}
  losesResponse = false

  /** As LeaderClient, it sends a repeatable write again after a lost response. */
  async write<T>(bytes: Uint8Array, _decode: unknown, isRepeatable?: boolean): Promise<T> {
    await this.before()
    const reader = new ByteReader(bytes, 'write', 2)
    const made = Array.from({ length: reader.varint() }, () => randomUUID())
    this.rows.push(...made, ...readIds(reader))
    if (!this.losesResponse) return made as T
    this.losesResponse = false
    if (isRepeatable) return await this.write(bytes, undefined)
    throw new MetastoreError('INDETERMINATE', 'the leader is lost')
  }

  /** @returns lets the writes go on */
  hold(): () => void {
    let resume = (): void => {}
    const held = new Promise<void>(resolve => {
      resume = resolve
    })
    this.before = () => held
    return resume
  }
}

function fixture(t: TestContext, electionTimeoutMs = 1000) {
  mockClock(t)
  const shards = Array.from({ length: 4 }, () => new FakeShard())
  const options = { preregistrationTtlMs: TTL_MS }
  const ids = new SharedIds({ clusterShards: shards, options, electionTimeoutMs, expectOpen() {} })
  /** @returns the shards that have a row when the id is given, and the time that it took */
  const take = async (...named: number[]): Promise<[number[], number]> => {
    const taking = ids
      .take(named)
      .then(id => [...shards.keys()].filter(shard => shards[shard].rows.includes(id)))
    for (let waitedMs = 0; ; waitedMs += 100) {
      const found = await Promise.race([taking, turn()])
      if (found !== undefined) return [found, waitedMs]
      t.mock.timers.tick(100)
    }
  }
  return { shards, ids, take }
}

test('an id waits for the row of every shard', async t => {
  const { shards, take } = fixture(t)
  setTimeout(shards[2].hold(), 2000)
  assert.deepEqual(await take(2, 0, 1), [[0, 1, 2], 2000])
})

test('a lost response leads to new ids, and no row is written twice', async t => {
  const { shards, take } = fixture(t)
  shards[1].losesResponse = true
  assert.deepEqual((await take(0, 1))[0], [0, 1])
  assert.equal(new Set(shards[1].rows).size, shards[1].rows.length)
})

test('ids are not given if their first rows may soon expire', async t => {
  const { shards, ids } = fixture(t)
  shards[1].before = () => t.mock.timers.tick(TTL_MS / 2 + 1)
  await assert.rejects(ids.preregister([0, 1], 1), /half of preregistrationTtlMs/)
})

test('the stock covers the shards of the last ten minutes', async t => {
  const { shards, take } = fixture(t)
  await take(1, 2)
  for (let i = 0; i < 20; i++) assert.deepEqual(await take(1), [[1, 2], 0])
  const counts = shards.map(({ rows }) => rows.length)
  assert.deepEqual(counts, [0, 64, 64, 0])
  assert.deepEqual(await take(3), [[1, 2, 3], 0])
  t.mock.timers.tick(600_001)
  assert.deepEqual(await take(3), [[3], 0])
})

test('a silent shard delays one call, and is covered again when it answers', async t => {
  const { shards, take } = fixture(t)
  const resume = shards[1].hold()
  assert.deepEqual(await take(0, 1, 2), [[0, 2], 3000])
  for (let i = 0; i < 100; i++) assert.deepEqual(await take(0, 1, 2), [[0, 2], 0])
  resume()
  await turn()
  assert.deepEqual(await take(0, 1, 2), [[0, 1, 2], 0])
})

test('silent shards behind a silent lowest one are found together', async t => {
  const { shards, take } = fixture(t)
  for (const shard of shards.slice(0, 3)) shard.hold()
  assert.deepEqual(await take(0, 1, 2, 3), [[3], 6000])
})

test('a shard that rejects writes is left out, and costs the others few rows', async t => {
  const { shards, take } = fixture(t)
  shards[1].before = () => Promise.reject(new MetastoreError('OVERLOADED', 'full'))
  assert.deepEqual(await take(0, 1), [[0], 3000])
  assert.ok(shards[0].rows.length <= 2 * 64 + 1)
  await assert.rejects(take(1), { code: 'OVERLOADED' })
  shards[1].before = () => {}
  t.mock.timers.tick(3000)
  assert.deepEqual(await take(0, 1), [[0, 1], 0])
})

test('with a longer election timeout, a shard has longer before it is silent', async t => {
  const { shards, take } = fixture(t, 5000)
  shards[1].before = () => Promise.reject(new MetastoreError('UNAVAILABLE', 'no leader'))
  assert.deepEqual(await take(0, 1), [[0], 15_000])
})
