/**
 * Goal: the benchmarks' intervals have their confidence, builds take fair turns, and counts and
 * stops are those of the calls. Method: published ranks, made-up times, and a clock moved by hand.
 */
import assert from 'node:assert/strict'
import { closeSync, openSync, writeSync } from 'node:fs'
import { devNull } from 'node:os'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { warningOf } from '../../bench/harness/busy-machine.ts'
import { counted } from '../../bench/harness/counts.ts'
import { longestStopMs } from '../../bench/harness/event-loop.ts'
import { type Case, LIMIT, measure } from '../../bench/harness/measure.ts'
import { figureLines } from '../../bench/harness/report.ts'
import { estimateOf } from '../../bench/harness/statistics.ts'
import { endsLike } from '../../bench/harness/suite.ts'
import { consumerQueries } from '../../bench/store/support/lookup-extents.ts'

const COMMON = { workload: 'w', variant: 'v', unit: 'things' }

test("a median's interval has the ranks of the sign test's tables", () => {
  const intervalOf = (length: number) =>
    estimateOf(Array.from({ length }, (_, i) => length - i)).interval
  // biome-ignore format: a table
  const ranks = [undefined, undefined, [1, 6], [1, 8], [2, 8], [3, 10], [6, 15], [40, 61]]
  assert.deepEqual([1, 5, 6, 8, 9, 12, 20, 100].map(intervalOf), ranks)
})

test('in six rounds, three builds have each order once', async () => {
  let turns = ''
  const caseOf = (build: string): Case => ({
    ...{ ...COMMON, build },
    run() {
      turns += build
      return { operations: 1, elapsedMs: 1 }
    },
  })
  await measure('b', 6, ['a', 'b', 'c'].map(caseOf))
  assert.deepEqual(turns.match(/.../g)?.sort(), ['abc', 'acb', 'bac', 'bca', 'cab', 'cba'])
})

test('a tenth shows through a drifting machine and a disturbed round', async () => {
  const caseOf = (build: string, share: number): Case => ({
    ...{ ...COMMON, build },
    run: (_, round) => ({
      operations: 100,
      elapsedMs: (1 + round) * share * (build === 'new' && round === 4 ? 9 : 1),
      details: { sleeps: 8 * share },
    }),
  })
  const figures = await measure('b', 9, [caseOf('old', 1), caseOf('new', 1 / 1.1)])
  const [, old, , now, details] = figureLines(figures)
  assert.doesNotMatch(old, /\[/)
  assert.match(now, / 1\.10 \[1\.10 to 1\.10\] /)
  assert.equal(details.trim(), 'sleeps: 7.27 (0.91 [0.91 to 0.91])')
})

test('a limit is no peer', async () => {
  const caseOf = (store: string, elapsedMs: number): Case => ({
    ...{ ...COMMON, store },
    run: () => ({ operations: 1, elapsedMs }),
  })
  const [own] = await measure('b', 1, [caseOf('waymark', 4), caseOf('peer', 8), caseOf(LIMIT, 1)])
  assert.deepEqual([own.ratio, own.bestPeer, own.limitRatio], [2, 'peer, v', 0.25])
})

test('groups take turns, and each has its own best peer', async () => {
  const turns: number[] = []
  const caseOf = (group: string, store: string, elapsedMs: number): Case => ({
    ...{ ...COMMON, group, store },
    run() {
      turns.push(elapsedMs)
      return { operations: 1, elapsedMs }
    },
  })
  const [small, , large] = await measure('b', 2, [
    caseOf('small', 'waymark', 1),
    caseOf('small', 'peer', 2),
    caseOf('large', 'waymark', 4),
    caseOf('large', 'peer', 16),
  ])
  assert.deepEqual(turns, [1, 2, 4, 16, 16, 4, 2, 1])
  assert.deepEqual([small.ratio, large.ratio], [2, 4])
})

test('--cases takes endings, in which only * is special', () => {
  const fits = (ending: string): boolean => endsLike('records().put, 256 in flight, fsync', ending)
  assert.deepEqual(['fsync', '256*fsync', '().put*', '*'].map(fits), [true, true, true, true])
  assert.deepEqual(['256', 'f.ync', 'fsync*256'].map(fits), [false, false, false])
})

test('system calls are counted for an operation', {
  skip: process.platform !== 'linux',
}, async () => {
  const file = openSync(devNull, 'w')
  const { details = {} } = await counted(() => {
    for (let i = 0; i < 3000; i++) writeSync(file, 'x')
    return { operations: 1000, elapsedMs: 1 }
  })
  closeSync(file)
  assert.equal(Math.floor(details['I/O system calls']), 3)
  assert.deepEqual(Object.keys(details), ['sleeps', 'I/O system calls', 'dirty KiB'])
})

test('blocking calls stop the event loop for all callers together, but not for all calls', async () => {
  let now = 0
  const block = async (): Promise<void> => {
    now += 5
  }
  assert.equal(await longestStopMs(40, 1, block, () => now), 5)
  assert.equal(await longestStopMs(40, 4, block, () => now), 20)
  const inSteps = async (): Promise<void> => {
    for (let i = 0; i < 5; i++, await nextTurn()) now++
  }
  assert.equal(await longestStopMs(40, 1, inSteps, () => now), 1)
})

test('each consumer asks for the extent behind its last one', () => {
  const partitions = [0, 1].map(partition => ({ topicId: 't', partition }))
  const queries = consumerQueries([{ shard: 0, partitions, objectIds: ['a', 'b', 'c'] }], 60)
  for (const partition of partitions) {
    const own = queries.filter(({ topicPartition }) => topicPartition === partition)
    assert.ok(own.length > 10)
    assert.ok('abc'.repeat(21).includes(own.map(({ objectId }) => objectId).join('')))
  }
})

test('a run warns of a busy machine, and not of a quiet one or one without times', () => {
  const before = { busyMs: 7000, idleMs: 9000 }
  assert.match(warningOf(before, { busyMs: 7600, idleMs: 9400 }) ?? '', /use 60 % of its cores/)
  assert.equal(warningOf(before, { busyMs: 7100, idleMs: 9900 }), undefined)
  assert.equal(warningOf(before, before), undefined)
})
