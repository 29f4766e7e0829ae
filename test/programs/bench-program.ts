/** Runs the compiled benchmark program for a test. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Figure } from '../../bench/harness/measure.ts'
import type { SetUp } from '../../bench/harness/report.ts'
import { V8_FLAGS } from '../runner/lean.ts'
import { KAFKAJS_WARNING } from '../support/kafkajs-warning.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const PROGRAM = fileURLToPath(new URL('../../bench/main.js', import.meta.url))

export interface Results {
  setUp: SetUp
  figures: Figure[]
  stdout: string
  html: string
}

/** @throws Error with `code` and `stderr`, unless it ends with 0 */
export function bench(
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<{ stdout: string; stderr: string }> {
  const options = { timeout: 900_000, env: { ...process.env, ...env } }
  return promisify(execFile)(process.execPath, [...V8_FLAGS, PROGRAM, ...args], options)
}

/** Runs the small mode, which must write nothing to stderr and leave nothing behind. */
export async function benchSmall(
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<Results> {
  const directory = await temporaryDirectory()
  const [runs, json, html] = ['runs', 'figures.json', 'page.html'].map(one => join(directory, one))
  try {
    const own = ['--small', '--directory', runs, '--json', json, '--html', html]
    const { stdout, stderr } = await bench([...args, ...own], env)
    assert.equal(stderr.replace(KAFKAJS_WARNING, ''), '')
    assert.deepEqual(readdirSync(runs), [])
    return { ...JSON.parse(readFileSync(json, 'utf8')), stdout, html: readFileSync(html, 'utf8') }
  } finally {
    await rm(directory, { recursive: true })
  }
}

/** How many cases each workload has. */
export function casesOf(figures: readonly Figure[]): Record<string, number> {
  const cases: Record<string, number> = {}
  for (const { workload } of figures) cases[workload] = (cases[workload] ?? 0) + 1
  return cases
}

/** The targets that name no peer, and yet have no value: as when a detail was renamed. */
export function targetsWithoutValue(figures: readonly Figure[]): string[] {
  return figures.flatMap(({ workload, targets = [] }) =>
    targets
      .filter(
        ({ beside, reached }) => reached === undefined && (beside ?? 'the ').startsWith('the '),
      )
      .map(({ detail }) => `${workload}: ${detail}`),
  )
}
