/**
 * Goal: tinybench warms up and times a loop, cases take turns, and the report tells rightly of
 * margins and targets.
 * Method: loops that note their calls, and cases with made-up times.
 * @slow
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Answers } from '../../bench/harness/answers.ts'
import { type Case, measure, type Round } from '../../bench/harness/measure.ts'
import { COLUMNS, figureLines, targetLine } from '../../bench/harness/report.ts'
import {
  atLeast,
  atMost,
  BASELINE,
  FIRST_BUILD,
  isMet,
  type Target,
} from '../../bench/harness/targets.ts'
import { timeLoop } from '../../bench/harness/time-loop.ts'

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
    assert.deepEqual([operations, answers?.checked, pauses], [240, 80, 22])
    assert.ok(Number.isFinite(statistics?.marginPercent))
  })
}

test('a wrong answer ends a loop', async () => {
  const check = (answer: number, i: number, answers: Answers): void => answers.expect(answer, i)
  const loop = timeLoop({ calls: 50, now: i => (i === 7 ? 0 : i), check })
  await assert.rejects(loop, /a wrong answer: 0 instead of 7/)
})

function caseOf(store: string, elapsedMs: number, ...targets: Target[]): Case {
  return {
    workload: 'w',
    store,
    variant: 'v',
    unit: 'things',
    targets,
    run: (_, round) => ({
      operations: 1,
      elapsedMs,
      details: { cores: 20 },
      statistics: { p50Us: 1, p99Us: 2, marginPercent: [9, 1.5, 0.5][round] },
    }),
  }
}

test("the report has the median of the rounds' margins", async () => {
  const [figure] = await measure('b', 3, [caseOf('waymark', 1)])
  assert.equal(COLUMNS['± %'](figure), '1.5')
})

test("a target is judged against its own peer's fastest case, or by a detail", async () => {
  const figures = await measure('b', 3, [
    caseOf('waymark', 10, { beside: 'slow', must: 2, aim: 4 }),
    caseOf('waymark', 10, { beside: 'absent', must: 1, aim: 2 }),
    caseOf('waymark', 10, { detail: 'cores', must: 21, aim: 32 }),
    caseOf('slow', 50),
    caseOf('slow', 30),
    caseOf('fast', 5),
  ])
  assert.deepEqual(
    figures.flatMap(({ targets = [] }) => targets.map(targetLine)),
    [
      'target for rate beside slow: 3; must ≥ 2 met, aim ≥ 4 MISSED',
      'target for rate beside absent: NOT MEASURED, because no case of absent ran. Check --cases and --peers.',
      'target for cores: 20; must ≥ 21 MISSED, aim ≥ 32 MISSED',
    ],
  )
})

test('a target is a least value or a greatest one, of a detail, a rate or a ratio', async () => {
  const bounds = [
    atLeast('cores', 20),
    atLeast('cores', 21),
    atMost('cores', 20),
    atMost('cores', 0),
  ]
  const rates = [{ must: 100 }, { must: 101 }]
  const ratios = [0.6, 0.8].map(must => ({ beside: BASELINE, must }))
  const [{ targets = [] }] = await measure('b', 1, [
    caseOf('waymark', 10, ...bounds, ...rates, ...ratios, atMost('absent', 1)),
    { ...caseOf('waymark', 7), isBaseline: true },
  ])
  const verdicts = targets.map(outcome => isMet(outcome))
  assert.deepEqual(verdicts, [true, false, true, false, true, false, true, false, false])
})

test('a detail is compared with the baseline of its own build, or with the first build', async () => {
  const targets = [BASELINE, FIRST_BUILD].map(beside => ({ ...atMost('gets', 3), beside }))
  const of = (build: string, variant: string, gets?: number): Case => ({
    ...{ workload: 'w', build, variant, unit: 'things', isBaseline: variant === 'tenth', targets },
    run: () => ({ operations: 1, elapsedMs: gets ?? 1, details: gets ? { gets } : {} }),
  })
  const figures = await measure('b', 1, [
    ...[of('old', 'tenth', 10), of('old', 'all', 20), of('new', 'tenth', 2), of('new', 'all', 10)],
    ...[of('stuck', 'tenth'), of('stuck', 'all', 20)],
  ])
  const ofAll = figures.filter(({ variant }) => variant === 'all')
  assert.deepEqual(
    ofAll.map(({ targets = [], buildRatio }) => [...targets.map(one => one.reached), buildRatio]),
    [
      [2, 1, 1],
      [5, 0.5, 2],
      [undefined, 1, 1],
    ],
  )
})

test('a table has no empty column, and shows the time of what happens once in a round', async () => {
  const run = (): Round => ({ operations: 1, elapsedMs: 250, details: { gets: 1234.5 } })
  const figures = await measure('b', 1, [
    { workload: 'w', variant: 'a start', unit: 'starts', run },
  ])
  assert.deepEqual(figureLines(figures), [
    '  case     median',
    '  a start  250 ms',
    '      gets: 1 230',
  ])
})

suite('a measurement', () => {
  test('cases take turns, and ratios are to the best peer in the same round', async () => {
    const turns: string[] = []
    const answers = new Answers()
    const case_ = (store: string, elapsedMs: readonly number[]): Case => ({
      ...{ workload: 'w', store, variant: 'v', unit: 'things' },
      run: (_, round) => {
        turns.push(store)
        return { operations: 100, elapsedMs: elapsedMs[round], answers }
      },
    })
    const figures = await measure('b', 3, [
      case_('waymark', [10, 20, 40]),
      case_('fast', [20, 40, 80]),
      case_('slow', [40, 80, 160]),
    ])
    const round = ['waymark', 'fast', 'slow']
    assert.deepEqual(turns, [...round, ...round.toReversed(), ...round])
    const ratios = figures.map(({ ratio }) => ratio)
    assert.deepEqual(ratios, [2, 1, 0.5])
  })

  test('of what is counted besides the median is told, or the greatest', async () => {
    const answers = new Answers()
    const [{ details }] = await measure('b', 3, [
      {
        ...{ workload: 'w', variant: 'v', unit: 'things' },
        run: (_, round) => ({
          ...{ operations: 1, elapsedMs: 1, answers },
          details: { usual: [1, 9, 2][round] },
          maxima: { worst: [1, 9, 2][round] },
        }),
      },
    ])
    assert.deepEqual(details, { usual: 2, worst: 9 })
  })

  const common = { workload: 'w', variant: 'v', unit: 'things' }

  test('a wrong answer ends it', async () => {
    const run = (): never => {
      new Answers().expect(1, 2)
      throw new Error('not reached')
    }
    await assert.rejects(measure('b', 3, [{ ...common, run }]), /a wrong answer: 1 instead of 2/)
  })

  test('rates are those of the rounds, whatever surrounds them', async () => {
    const steps: string[] = []
    const latenciesMs = [1, 2, 3]
    const answers = new Answers()
    answers.expect(7, 7)
    const [figure] = await measure('b', 3, [
      {
        ...{ ...common, operationBytes: 1e6 },
        prepare: round => void steps.push(`prepare ${round}`),
        run: (_, round) => {
          steps.push(`run ${round}`)
          return { operations: 10, elapsedMs: [10, 100, 20][round], answers, latenciesMs }
        },
        finish: round => void steps.push(`finish ${round}`),
      },
    ])
    const expected = [0, 1, 2].flatMap(i => [`prepare ${i}`, `run ${i}`, `finish ${i}`])
    assert.deepEqual(steps, expected)
    const { hash, ...numbers } = figure
    assert.equal(hash, answers.hash.toString(16).padStart(8, '0'))
    assert.deepEqual(numbers, {
      ...{ ...common, store: 'waymark', title: 'b', rounds: 3, median: 500, min: 100, max: 1000 },
      ...{ medianMbPerSecond: 500, roundMs: 20, p50Us: 2000, p99Us: 3000, checked: 3 },
      byRound: { rate: [1000, 100, 500] },
    })
  })
})
