/** Goal: a file whose promises node:test does not follow still fails by each error that nobody catches. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import test from 'node:test'

/** Runs a test with this body in a process of its own, as the runner would. */
function run(body: string): { status: number | null; stderr: string; stdout: string } {
  const preload = join(import.meta.dirname, 'plain-promises.cjs')
  const program = `require('node:test')('a test', async () => { await null; ${body} })`
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
  return spawnSync(process.execPath, ['-r', preload, '-e', program], { encoding: 'utf8', env })
}

for (const [kind, body] of [
  ['thrown', "setImmediate(function culprit() { throw new Error('stray') })"],
  ['rejected', "void (async function culprit() { throw new Error('stray') })()"],
]) {
  test(`an error that is ${kind} beside a test fails the file, and shows its stack`, () => {
    const { status, stderr } = run(`${body}; await new Promise(done => setTimeout(done, 1))`)
    assert.equal(status, 1)
    assert.match(stderr, /Error: stray\n +at .*culprit/)
  })
}

test('promises are followed only for an async hook of the test itself', () => {
  const { status, stdout } = run(`
    const { createHook } = require('node:async_hooks')
    const isFollowed = () => Object.getOwnPropertySymbols(Promise.resolve()).length > 0
    require('node:assert').equal(isFollowed(), false)
    createHook({ init() {} }).enable()
    require('node:assert').equal(isFollowed(), true)`)
  assert.equal(status, 0, stdout)
})
