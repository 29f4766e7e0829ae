/**
 * Goal: the programs on large stores keep working, and count what they say. Method: they run in
 * their small modes, in which they check every answer. Their figures are looked at for what was
 * run, never for how fast it was.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { CASES, judge, TARGETS, type Target } from '../../bench/cold/cases.ts'
import type { Result } from '../../bench/cold/cold.ts'
import type { Check } from '../../bench/cold/endurance.ts'
import { Lockstep } from '../../bench/cold/lockstep.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const TIMEOUT_MS = 300_000

let directory: string

before(async () => {
  directory = await temporaryDirectory()
})

after(() => rm(directory, { recursive: true }))

async function run<T>(name: string, ...args: string[]): Promise<T> {
  const program = fileURLToPath(new URL(`../../bench/cold/${name}.js`, import.meta.url))
  const json = join(directory, `${name}.json`)
  const all = [program, '--small', '--stores', directory, '--json', json, ...args]
  await promisify(execFile)(process.execPath, all, { timeout: TIMEOUT_MS })
  assert.ok(!readdirSync(directory).some(one => one.startsWith('run-')))
  return JSON.parse(readFileSync(json, 'utf8'))
}

test('the benchmark runs every case, and gives each target a value', async () => {
  type Report = { results: Result[]; targets: { verdicts: { value: number | null }[] }[] }
  const { results, targets } = await run<Report>('cold', '--one-size')
  assert.deepEqual([...new Set(results.map(({ name }) => name))], Object.keys(CASES))
  for (const { name, figures = {} } of results) {
    assert.ok(Object.values(figures).length > 0, name)
    assert.ok(Object.values(figures).every(Number.isFinite), name)
  }
  assert.equal(targets.length, TARGETS.length)
  assert.ok(Number(results.find(({ name }) => name === 'empty-cache')?.figures?.roundTrips) > 0)
})

test('a case that takes too long misses its targets, and an unknown one is refused', async () => {
  const { results } = await run<{ results: Result[] }>('cold', '--only', 'scan', '--limit', '0.01')
  assert.equal(results[0].missing, 'no answer within 0.01 s')
  await assert.rejects(run('cold', '--only', 'scans'), /--only takes failover, .* not scans/)
  await assert.rejects(run('cold', '--extents', 'many'), /--extents must be a number above 0/)
})

test('figures are held against their bounds', () => {
  const gets: Target = { of: 'lookup', name: '', figure: 'gets', must: 3, aim: 1 }
  const verdicts = [1, 3, 4].map(value => judge(gets, { gets: value }, undefined).verdict)
  assert.deepEqual(verdicts, ['meets the aim', 'meets the must', 'MISSES'])
  assert.equal(judge({ ...gets, figure: ['a', 'b'] }, { a: 6, b: 3 }, undefined).value, 2)
  const growth = { ...gets, isGrowth: true }
  assert.equal(judge(growth, { gets: 20 }, { gets: 10 }).value, 2)
  assert.deepEqual(judge(growth, { gets: 20 }, undefined), { value: null, verdict: 'MISSES' })
})

test('round trips are the longest chain, however unequal the gets are', async () => {
  const lockstep = new Lockstep()
  const chain = async (...times: number[]): Promise<void> => {
    for (const ms of times) await lockstep.join(sleep(ms))
  }
  await Promise.all([chain(1, 1, 1), chain(100), chain(1, 100)])
  assert.equal(lockstep.roundTrips, 3)
})

test('the endurance run goes on after both kills', async () => {
  type Report = { calls: { count: number }[]; checks: Check[] }
  const { calls, checks } = await run<Report>('endurance')
  assert.equal(calls.filter(({ count }) => count > 0).length, 3)
  assert.equal(checks.filter(({ name }) => name.startsWith('kill')).length, 4)
  for (const { name, value } of checks) assert.ok(value > 0, name)
})
