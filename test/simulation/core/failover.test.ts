/**
 * Goal: when a leader is gone, all its groups have another one that commits within two election
 * timeouts (2 s), also when all followers stand at the same time and nodes are slow.
 * Method: failovers in virtual time, each from a seed. npm run dev -- sim --failovers runs others.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { type FailoverSettings, failovers } from './failover.ts'

const SEEDS = 12
const QUIET = { nodes: 3, voters: 3, groups: 64, stallMsMax: 0, latencyMs: 2, isIdle: true }

const CASES: [string, FailoverSettings, mostMs: number][] = [
  ['killed', { ...QUIET, end: 'killed' }, 700],
  ['killed while they are busy', { ...QUIET, end: 'killed', isIdle: false }, 700],
  ['gone without a word', { ...QUIET, end: 'silent' }, 1300],
  ['killed, the others slow', { ...QUIET, end: 'killed', stallMsMax: 100 }, 1000],
  [
    'killed, five voters far apart',
    { ...QUIET, end: 'killed', ...{ nodes: 5, voters: 5 }, latencyMs: 60 },
    1100,
  ],
]

for (const [name, settings, mostMs] of CASES) {
  test(`groups whose leader is ${name} are led again within ${mostMs} ms`, async () => {
    const found = await failovers(1, SEEDS, settings)
    assert.ok(found.groups > 10 * SEEDS && found.mostMs <= mostMs, JSON.stringify(found))
  })
}
