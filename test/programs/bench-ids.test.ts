/**
 * Goal: the benchmarks' commits get their own ids, with the same writes in a build without `reserve`.
 * Method: the same commits on this build and on 0.7.0, whose refills are compared with IdStock's.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Answers } from '../../bench/harness/answers.ts'
import { Committer } from '../../bench/store/support/committer.ts'
import { SHARDS } from '../../bench/store/support/stores.ts'
import { Metastore } from '../../src/index.ts'
import { IdStock } from '../../src/main/api/id-stock.ts'
import { COMMITS, releaseOf } from '../releases/release-builds.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

test('a build without reserve makes the same refills', async t => {
  const old = await releaseOf(COMMITS['0.7.0'])
  if (old === undefined) return t.skip('the checkout lacks the history')
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const run = async (build: typeof Metastore, name: string) => {
    const places = { dataDir: `${directory}/${name}`, objectStore: `memory:${name}` }
    await using store = await build.open({
      ...places,
      shards: SHARDS,
      workers: 1,
      durability: 'os',
    })
    const { mock } = t.mock.method(store, 'preregisterObjects')
    const [committer, answers] = [new Committer(store, 1, 1), new Answers()]
    for (let i = 0; i < 110; i++) await committer.commit(0, answers)
    await committer.checkOffsets(answers)
    return mock.calls.map(call => call.arguments[1])
  }
  const refills: number[] = []
  const stock = new IdStock(async count => {
    refills.push(count)
    return []
  }, Infinity)
  for (let i = 0; i < 110; i++) await stock.take(100)
  assert.deepEqual(await run(Metastore, 'own'), [], 'the store has its own stock')
  assert.deepEqual(await run(old.Metastore, 'old'), refills)
})
