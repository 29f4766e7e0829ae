/**
 * Goal: `waymark serve` gives V8 the flag for fewer full collections, and the library does not.
 * Method: a preloaded module asks V8 in the running process which value is in force.
 * @slow
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Shell } from './shell.ts'

const PROGRAM = fileURLToPath(new URL('../../../src/main/cli/waymark.js', import.meta.url))
const LIBRARY = new URL('../../../src/index.js', import.meta.url).href
/** The tag is a hash of V8's flags, so only the value in force gives the same tag again. */
const PROBE = `
const { cachedDataVersionTag, setFlagsFromString } = require('node:v8')
function growths() {
  const tag = cachedDataVersionTag()
  return [0, 30, 400].filter(percent => {
    setFlagsFromString('--heap-growing-percent=' + percent)
    return cachedDataVersionTag() === tag
  })
}
process.on('SIGUSR2', () => console.log(JSON.stringify({ growths: growths() })))
`
const OPTIONS = { dataDir: 'data', objectStore: 'file:bucket', shards: 1, workers: 1 }
const SERVE = [PROGRAM, 'serve', '-c', 'config.json']

/** The value of the flag in a process of Node, once it has logged that its store is open. */
async function growthsIn(...args: string[]): Promise<number[]> {
  await using shell = await Shell.open()
  writeFileSync(shell.path('config.json'), JSON.stringify(OPTIONS))
  writeFileSync(shell.path('probe.cjs'), PROBE)
  writeFileSync(
    shell.path('embedded.mjs'),
    `import { Metastore } from ${JSON.stringify(LIBRARY)}
    await Metastore.open(${JSON.stringify(OPTIONS)})
    process.stdin.resume()
    console.log('{ "msg": "open" }')`,
  )
  const child = spawn(process.execPath, ['--require', './probe.cjs', ...args], {
    cwd: shell.directory,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const ended = once(child, 'close')
  try {
    for await (const line of createInterface(child.stdout)) {
      const { msg, growths } = JSON.parse(line)
      if (msg === 'open') child.kill('SIGUSR2')
      if (growths !== undefined) return growths
    }
    assert.fail('the process has ended')
  } finally {
    child.kill('SIGKILL')
    await ended
  }
}

test('serve lets its heaps grow by 400 %', async () => {
  assert.deepEqual(await growthsIn(...SERVE), [400])
})

test("the operator's value wins, in each spelling", async () => {
  assert.deepEqual(await growthsIn('--heap-growing-percent=30', ...SERVE), [30])
  assert.deepEqual(await growthsIn('--heap_growing_percent=0', ...SERVE), [0])
})

test("the library leaves V8's default", async () => {
  assert.deepEqual(await growthsIn('embedded.mjs'), [0])
})
