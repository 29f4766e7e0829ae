/**
 * Goal: the bench tells rightly whether a target is met.
 * Method: made-up figures.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Figure } from '../../bench/measure.ts'
import { targetLines } from '../bench/targets.ts'

function verdicts(variant: string, details: Record<string, number> = {}): string[] {
  const figure = { variant, details, ratio: 0.7, median: 120, roundMs: 250 } as Figure
  return targetLines(figure).map(line => line.trim().split(':')[0])
}

test('a target is a least value or a greatest one', () => {
  const details = { 'a (must: 2)': 2, 'b (must: 2)': 1.9, 'c (must: at most 0)': 1, d: 5 }
  assert.deepEqual(verdicts('no target', details), ['met', 'MISSED', 'MISSED'])
})

test("a case's target is for its ratio, its rate or its time", () => {
  const targets = ['0.6', '0.8', '100 a second', 'at most 200 ms', 'at most 300 ms']
  assert.deepEqual(
    targets.flatMap(target => verdicts(`case (must: ${target})`)),
    ['met', 'MISSED', 'met', 'MISSED', 'met'],
  )
})
