/**
 * Goal: tinybench warms up and times a loop, and the report has its margin and tells of targets.
 * Method: loops that note their calls, and cases with made-up times.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Answers } from '../../bench/answers.ts'
import { type Case, measure, type Target } from '../../bench/measure.ts'
import { COLUMNS, figureCells, targetLine } from '../../bench/report.ts'
import { timeLoop } from '../../bench/time-loop.ts'

function range(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) => from + i)
}

for (const kind of ['now', 'later']) {
  test(`a loop that answers ${kind} is warmed up, and only its whole samples count`, async () => {
    const made: number[] = []
    let pauses = 0
    const note = (i: number): number => made.push(i) && 2 * i
    const { operations, answers, statistics } = await timeLoop<number>({
      calls: 83,
      callsASample: 4,
      operationsACall: 3,
      ...(kind === 'now' ? { now: note } : { later: async (i: number) => note(i) }),
      check: (answer, i, answers) => answers.expect(answer, 2 * i),
      pause: async () => void pauses++,
    })
    assert.deepEqual(made, [...range(72, 80), ...range(0, 80)])
    assert.deepEqual([operations, answers.checked, pauses], [240, 80, 22])
    assert.ok(Number.isFinite(statistics?.marginPercent))
  })
}

test('a wrong answer ends a loop', async () => {
  const check = (answer: number, i: number, answers: Answers): void => answers.expect(answer, i)
  const loop = timeLoop({ calls: 50, now: i => (i === 7 ? 0 : i), check })
  await assert.rejects(loop, /a wrong answer: 0 instead of 7/)
})

function caseOf(store: string, elapsedMs: number, target?: Target): Case {
  return {
    workload: 'w',
    store,
    variant: 'v',
    unit: 'things',
    target,
    run: round => ({
      operations: 1,
      elapsedMs,
      answers: new Answers(),
      details: { cores: 20 },
      statistics: { p50Us: 1, p99Us: 2, marginPercent: [9, 1.5, 0.5][round] },
    }),
  }
}

test("the report has the median of the rounds' margins", async () => {
  const [figure] = await measure('b', 3, [caseOf('waymark', 1)])
  assert.equal(figureCells(figure)[COLUMNS.indexOf('± %')], '1.5')
})

test("a target is judged against its own peer's fastest case, or by a detail", async () => {
  const figures = await measure('b', 3, [
    caseOf('waymark', 10, { peer: 'slow', must: 2, aim: 4 }),
    caseOf('waymark', 10, { peer: 'absent', must: 1, aim: 2 }),
    caseOf('waymark', 10, { detail: 'cores', must: 21, aim: 32 }),
    caseOf('slow', 50),
    caseOf('slow', 30),
    caseOf('fast', 5),
  ])
  assert.deepEqual(
    figures.flatMap(figure => targetLine(figure) ?? []),
    [
      'target of w, v, beside slow: 3.00; must 2 met, aim 4 MISSED',
      'target of w, v, beside absent: NOT MEASURED',
      'target of w, v, cores: 20.00; must 21 MISSED, aim 32 MISSED',
    ],
  )
})
