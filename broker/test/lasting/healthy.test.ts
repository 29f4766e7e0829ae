/**
 * Goal: the rules for overload cost healthy users nothing: no batch is refused, and none waits
 * longer than its bucket takes.
 * Method: the rig in virtual time (README.md), with far buckets and slow uploads on a wide link.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { play } from './play.ts'
import { expectCase } from './verdict.ts'

test('a far bucket delays a batch only by its uploads', async () => {
  await expectCase('far', 'log', 'own')
  await expectCase('far-without-tails', 'log')
})

test('a first heavy load reaches a far bucket', () => expectCase('far-start', 'log', 'own'))

test('slow connections are no full link', () =>
  expectCase('slow-connections', 'log', 'own', 'leaderless'))

test('maintenance keeps its pace on a far bucket', () => expectCase('far-round', 'log', 'own'))

test('slow uploads now and then cause no refusal', () => expectCase('stragglers', 'log', 'own'))

test('a burst after one slow upload is accepted', () => expectCase('burst', 'log', 'own'))

test('a scenario gives the same figures in each run', async () => {
  for (const broker of ['log', 'own'] as const) {
    const scenario = { broker, linkMBs: 0.2, requestsPerS: 5, warmS: 2, loadS: 10, crumbs: 5 }
    const [first, second] = [await play(scenario), await play(scenario)]
    assert.deepEqual({ ...second, heldMiB: 0 }, { ...first, heldMiB: 0 })
  }
})
