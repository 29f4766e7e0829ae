/**
 * Goal: CI runs the mutants of the files that changed last, as far as its budget goes.
 * Method: made-up mutants, and a made-up repository.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { filesChangedSince, mutantsOf, withinBudget } from './changed.ts'
import type { Mutant } from './mutant.ts'

const MUTANTS = ['a1', 'a2', 'a3', 'b1', 'b2', 'c1'].map(
  (rule): Mutant => ({
    rule,
    file: rule[0],
    find: '',
    replacement: '',
    test: [`${rule}.test`, ''],
  }),
)
const rulesOf = (mutants: Mutant[]): string => mutants.map(({ rule }) => rule).join(' ')

test('the changed sources take turns, and a changed test counts too', () => {
  assert.equal(rulesOf(mutantsOf(['b', 'other', 'a'], MUTANTS)), 'b1 a1 b2 a2 a3')
  assert.equal(rulesOf(mutantsOf(['a3.test', 'c1.test', 'a'], MUTANTS)), 'a3 c1 a1 a2')
  assert.equal(rulesOf(mutantsOf([], MUTANTS)), '')
})

test('a mutant that exceeds the budget leaves the rest to cheaper ones', () => {
  const cost = { cpuSeconds: 100, wallSeconds: 100 }
  const costs = new Map(['a1', 'a2', 'a3', 'b2'].map(rule => [`${rule}.test`, cost]))
  assert.equal(rulesOf(withinBudget(MUTANTS, costs, 240)), 'a1 a2 b1 c1')
  assert.equal(rulesOf(withinBudget(MUTANTS, costs, 1)), '')
})

const skip = spawnSync('git', ['--version']).status !== 0 && 'it needs git'

test('the changed files come from the history, the latest first', { skip }, async t => {
  const cwd = await temporaryDirectory()
  t.after(() => rmSync(cwd, { recursive: true }))
  const env = { PATH: process.env.PATH, HOME: cwd }
  const author = ['-c', 'user.name=Test', '-c', 'user.email=test@example.com']
  const git = (...args: string[]) => execFileSync('git', [...author, ...args], { cwd, env })
  git('init', '--quiet')
  for (const file of ['released', 'b', 'a', 'c', 'b']) {
    appendFileSync(join(cwd, file), 'more')
    git('add', file)
    git('commit', '--message', file)
  }
  assert.deepEqual(filesChangedSince(cwd, 'HEAD~4'), ['b', 'c', 'a'])
  assert.deepEqual(filesChangedSince(cwd, 'HEAD'), [])
  assert.equal(filesChangedSince(cwd, '01234567'), undefined)
})
