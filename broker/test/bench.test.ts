/**
 * Goal: the bench keeps working, and counts only answers that are right. Method: the compiled
 * program runs in its small mode. Its figures are looked at for what was run and checked, never for
 * how fast it was.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Figure } from '../../bench/measure.ts'
import type { Comparison } from '../bench/comparisons.ts'
import { whyNoKafka } from './kafka/apache-kafka.ts'
import { skipFor } from './peers.ts'

const PROGRAM = fileURLToPath(new URL('../bench/bench.js', import.meta.url))
/** How many cases each workload has. */
const CASES = {
  ...{ produce: 3, 'produce-small': 1, consume: 1, backlog: 2, requests: 2, latency: 5 },
  ...{ 'small-backlog': 2, 'lone-producer': 1, idempotent: 1, start: 3, idle: 1 },
  'events-lz4': 1,
  memory: 2,
  ...{ 'levelled-produce': 2, levelling: 2 },
  'memory-limit': 1,
  producers: 3,
  ...{ 'fast-latency': 1, 'fast-produce': 1 },
  'test-calls': 6,
  ...{ txn: 2, 'txn-older': 2, 'txn-many': 2 },
  ...{ 'txn-produce': 3, 'txn-commit': 1, 'txn-consume': 2 },
  compaction: 1,
  ...{ tls: 2, logins: 3 },
  groups: 3,
  acls: 1,
  ...{ 'cluster-produce': 2, killed: 1, stopped: 1, 'cluster-start': 2 },
  ...{ 'run-puts': 1, restore: 1, replica: 2 },
  ...{ wide: 2, 'wide-killed': 2, 'wide-idle': 1 },
}

const directory = mkdtempSync(join(tmpdir(), 'broker-bench-test-'))
after(() => rmSync(directory, { recursive: true }))

async function run(...args: string[]): Promise<{ stdout: string; stderr: string }> {
  const own = [PROGRAM, '--directory', join(directory, 'runs')]
  return await promisify(execFile)(process.execPath, [...own, ...args], { timeout: 900_000 })
}

test('the small mode runs every case, checks answers and leaves nothing behind', async () => {
  const json = join(directory, 'figures.json')
  const { stdout, stderr } = await run('--small', '--own', '--alone', '--json', json)
  assert.equal(stderr, '')
  const { figures } = JSON.parse(readFileSync(json, 'utf8')) as { figures: Figure[] }
  const cases: Record<string, number> = {}
  for (const { workload } of figures) cases[workload] = (cases[workload] ?? 0) + 1
  assert.deepEqual(cases, CASES)
  for (const { variant, checked, median } of figures) {
    assert.ok(checked > 0, variant)
    assert.ok(median > 0 && Number.isFinite(median), variant)
    assert.ok(stdout.includes(variant), variant)
  }
  assert.deepEqual(readdirSync(join(directory, 'runs')), [])
})

test('rdkafka_performance is used, or said to be missing', async () => {
  const { stdout } = await run('--small', '--alone', '--only', 'produce-small,consume')
  assert.match(stdout, /rdkafka_performance +(librdkafka \d|NOT MEASURED: .)/)
})

test('Apache Kafka runs the same loads', { skip: skipFor(whyNoKafka()) }, async () => {
  const json = join(directory, 'kafka.json')
  await run('--small', '--only', 'produce,consume,start', '--json', json)
  const { comparisons } = JSON.parse(readFileSync(json, 'utf8')) as { comparisons: Comparison[] }
  assert.deepEqual(
    comparisons.map(({ workload, against }) => `${workload}, ${against}`),
    [
      ...['produce, as it comes', 'produce, syncs each write'],
      ...['produce, as it comes', 'produce, syncs each write'],
      ...['consume, as it comes', 'start, as it comes', 'start, as it comes'],
    ],
  )
  assert.ok(comparisons.slice(-2).every(({ ratios }) => ratios.rate > 0 && ratios.memory > 0))
  assert.deepEqual(readdirSync(join(directory, 'runs')), [])
})

test('an option that is wrong is named', async () => {
  await assert.rejects(run('--only', 'everything'), /--only must be of produce, .*'everything'/)
  await assert.rejects(run('--rounds', '0'), /--rounds must be an integer from 1 to 100, not '0'/)
})
