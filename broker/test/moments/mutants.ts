/** Brokers with changed code, which run in this process beside the real one. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { compileFunction } from 'node:vm'
import type { Broker } from '../../src/index.ts'
import { TIMEOUT } from '../cluster/calls.ts'

const BUNDLE = join(import.meta.dirname, '../../src/bundle.cjs')

/** The options of a test with a mutant. The build for coverage has no bundle to change. */
export const MUTANT = { ...TIMEOUT, skip: !existsSync(BUNDLE) && 'mutants need the bundle' }

/** A place in the broker's bundle, and what replaces it. esbuild may add digits to names. */
export type Edit = readonly [place: RegExp, replacement: string]

/** @throws unless each place is found exactly once */
export function mutantOf(...edits: readonly Edit[]): typeof Broker {
  let code = readFileSync(BUNDLE, 'utf8')
  for (const [place, replacement] of edits) {
    const found = code.match(new RegExp(place, 'g')) ?? []
    assert.equal(found.length, 1, `the broker has ${place} ${found.length} times`)
    code = code.replace(place, replacement)
  }
  const modules = {} as { 'index.ts': () => { Broker: typeof Broker } }
  const load = compileFunction(code, ['exports', 'require', '__dirname'], { filename: 'mutant' })
  load(modules, createRequire(BUNDLE), dirname(BUNDLE))
  return modules['index.ts']().Broker
}
