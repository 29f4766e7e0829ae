/**
 * Goal: producers keep most of the bucket's rate when it is thin, throttles or is slow. No request
 * times out, no partition starves, and the goodput recovers when the load falls.
 * Method: the rig in virtual time (README.md), with producers that retry as Java's do.
 * @slow
 * @release
 */
import test from 'node:test'
import { drawCase } from './seeded.ts'
import { expectBounds, expectCase } from './verdict.ts'

test('the log keeps the rate of a thin link', () => expectCase('thin-link', 'log'))

test('the broker keeps the rate of a thin link', () => expectCase('thin-link-plain', 'own'))

test('no request of a sudden overload times out', () =>
  expectCase('flood', 'log', 'own', 'leaderless'))

// The store repeats the first slow PUTs, so the first window takes the link twice as long.
test('no request times out behind a first window whose PUTs are repeated', async () => {
  await expectBounds(drawCase(1069494615), '1069494615')
})

test('a bucket that throttles gets larger objects', async () => {
  await expectCase('slow-down', 'log', 'own')
  await expectCase('slow-down-without-tails', 'log')
})

test('tails pass a bucket that throttles most requests', () => expectCase('slow-tails', 'log'))

test('new objects yield to the tails that a bucket throttles', () =>
  expectCase('many-tails', 'log', 'leaderless'))

test('no queue grows behind slow uploads', () => expectCase('slow-puts', 'log'))

test('close() commits all that a thin link still carries', () => expectCase('close', 'log'))
