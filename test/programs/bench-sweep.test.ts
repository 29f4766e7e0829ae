/**
 * Goal: the sweep keeps working, and names the rows whose cost grows.
 * Method: its small mode, which checks every answer; and made-up costs.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Answers } from '../../bench/harness/answers.ts'
import { LIMIT, measure } from '../../bench/harness/measure.ts'
import { runNode } from '../../bench/harness/programs.ts'
import { casesOf, growthSummary } from '../../bench/sweep/figures.ts'
import type { Cost } from '../../bench/sweep/scene.ts'
import { expectSweep } from './sweep-rows.ts'

test("each row of the store's calls runs at both sizes, and gets its growth", () =>
  expectSweep({ records: 5, logs: 13, topics: 2, objects: 2, leaderless: 2 }))

test('only a row of Waymark whose unit costs over twice as much is named', async () => {
  const costOf = (name: string, count: number, cpuMs: number, floor?: Cost): Cost => ({
    ...{ name, count, unit: 'calls', cpuMs, elapsedMs: 1, answers: new Answers(), floor },
  })
  const floor = costOf('floor', 10, 5)
  const sizesOf = (linearMs: number): Cost[][] => [
    [costOf('linear', 10, 10, floor), costOf('quadratic', 10, 10)],
    [costOf('linear', 100, linearMs, floor), costOf('quadratic', 100, 1000)],
  ]
  const subjects = [{ rounds: [sizesOf(190)] }, { store: 'peer', rounds: [sizesOf(380)] }]
  const figures = await measure('', 1, casesOf('made-up', subjects))
  assert.deepEqual(growthSummary(figures).split('\n').slice(1), [
    '  made-up: quadratic, size 10: 10 times',
  ])
  const [ours, , limit, larger] = figures
  assert.deepEqual([ours.limitRatio, limit.store, larger.ratio], [0.5, LIMIT, 2])
})

test("a program's peak memory does not include that of the benchmark", async () => {
  const ballast = Buffer.alloc(256 * 2 ** 20, 1)
  const { peakMiB } = await runNode('.', '-e', '')
  assert.ok(peakMiB > 1 && peakMiB < ballast.length / 2 ** 20, `${peakMiB} MiB`)
})
