/**
 * Goal: each part of `.ci/run` has its mutants and seeds, ends with the test runner, and fails
 * when one of its commands does.
 * Method: a copy of the script in an empty project, where each command only prints its arguments.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { projectRoot } from '../support/project-root.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const COMMANDS = [
  ...['apt-get', 'node', 'npm', 'promtool'].map(name => `bin/${name}`),
  'broker/test/clients/install.sh',
  'test/s3/install.sh',
  'test/s3/server.sh',
]
const STAND_IN = `#!/bin/sh
if [ "$1" = with ]; then shift; exec "$@"; fi
echo "$* [$WAYMARK_ALL_SEEDS]"
[ "$1" != "$FAILING" ]
`
const SAFETY = '.build/test/mutants/run.js'
const RAFT = '.build/test/main/raft/mutants/run-mutants.js'
const SEEDS = '.build/test/runner/seeds/run.js'
const RUNNER = '.build/test/run.js'
const hasBash5 = spawnSync('bash', ['-c', '[ -n "$EPOCHSECONDS" ]']).status === 0
const skip = !(process.platform === 'linux' && hasBash5) && 'it needs Linux and Bash 5'

const root = await temporaryDirectory()
after(() => rmSync(root, { recursive: true }))
cpSync(join(projectRoot, '.ci/run'), join(root, '.ci/run'))
for (const command of COMMANDS) {
  mkdirSync(dirname(join(root, command)), { recursive: true })
  writeFileSync(join(root, command), STAND_IN, { mode: 0o755 })
}

function run(args: string[], failing = 'nothing') {
  const env = { PATH: `${root}/bin:/usr/bin:/bin`, FAILING: failing }
  const options = { cwd: root, env, encoding: 'utf8', timeout: 120_000 } as const
  // In a folder that forbids execution, the shell would go on to the real apt-get.
  assert.equal(spawnSync(join(root, 'bin/apt-get'), options).status, 0)
  const { status, stdout } = spawnSync('bash', ['.ci/run', ...args], options)
  const lines = stdout.trimEnd().split('\n')
  const programs = lines.filter(line => [SAFETY, RAFT, SEEDS].includes(line.split(' ')[0]))
  return { status, programs, last: lines.at(-1) }
}

test('a run has the mutants of changed files, and ends with the test runner', { skip }, () => {
  for (const args of [[], ['store'], ['broker']]) {
    const flag = args.map(part => ` --${part}`).join('')
    assert.deepEqual(run(args), {
      status: 0,
      programs: [`${SAFETY} --changed${flag} []`],
      last: `${RUNNER} --rest${flag} []`,
    })
  }
})

test('a release has all mutants, all fixed seeds and fresh seeds', { skip }, () => {
  assert.deepEqual(run(['release']), {
    status: 0,
    programs: [`${SAFETY} [1]`, `${RAFT} --first [1]`, `${SEEDS} --minutes 30 [1]`],
    last: `${RUNNER} --rest --release [1]`,
  })
})

test('a surviving mutant, a failed seed or test, and a wrong argument fail the run', {
  skip,
}, () => {
  for (const program of [SAFETY, RUNNER]) assert.equal(run([], program).status, 1, program)
  for (const program of [SAFETY, RAFT, SEEDS]) {
    assert.equal(run(['release'], program).status, 1, program)
  }
  assert.equal(run(['release', 'store']).status, 2)
})
