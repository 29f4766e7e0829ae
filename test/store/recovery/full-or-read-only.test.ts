/**
 * Goal: a node starts on a full disk and serves reads, again and again, also with an empty cache.
 * On a read-only disk it fails with an error after which its supervisor retries.
 * Method: a tmpfs that only a child process sees. Another program fills it before each start.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const ENTRY = new URL('../../../src/index.js', import.meta.url).href
const PRELUDE = `
  import { execSync } from 'node:child_process'
  import fs from 'node:fs'
  import { Metastore } from '${ENTRY}'
  const options = { dataDir: 'disk/data', objectStore: 'file:bucket', shards: 1, workers: 1 }
  const recordsOf = store => store.partition('0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11', 0).records('a')
  const first = await Metastore.open(options)
  await recordsOf(first).put('flushed', Buffer.from('1'))
  await first.flush()
  await recordsOf(first).put('logged', Buffer.from('2'))
  await first.close()
  let fillers = 0
  const fill = {
    bytes: () => fs.appendFileSync('disk/filler', Buffer.alloc(65536)),
    inodes: () => fs.writeFileSync('disk/filler' + fillers++, ''),
  }
  async function restartWithout(lack) {
    try {
      for (;;) fill[lack]()
    } catch (error) {
      if (error.code !== 'ENOSPC') throw error
    }
    const store = await Metastore.open(options)
    for (const key of ['flushed', 'logged']) console.log(Buffer.from(await recordsOf(store).get(key)) + '')
    await store.close()
  }
`

const canMount = spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'none', '/tmp']).status === 0
const skip = !canMount && 'this system lets no process mount a file system for itself'

/** @returns the lines that the program has printed */
async function run(t: TestContext, program: string): Promise<string[]> {
  const cwd = await temporaryDirectory()
  t.after(() => rm(cwd, { recursive: true }))
  await mkdir(join(cwd, 'disk'))
  const script = 'mount -t tmpfs -o size=4m,nr_inodes=64 none disk && exec "$@"'
  const node = [process.execPath, '--input-type=module', '--eval', PRELUDE + program]
  const child = ['-rm', 'sh', '-c', script, 'sh', ...node]
  const { stdout } = await promisify(execFile)('unshare', child, { cwd, timeout: 240_000 })
  return stdout.trim().split('\n')
}

for (const lack of ['bytes', 'inodes']) {
  test(`a node without free ${lack} starts from its cache, and then its reserve`, {
    skip,
  }, async t => {
    // The first start finds a dataDir without a reserve, as an earlier release leaves it.
    const program = `
      fs.renameSync('disk/data/reserve', 'disk/aside')
      await restartWithout('${lack}')
      for (const name of ['cache', 'reserve']) fs.rmSync('disk/data/' + name, { recursive: true, force: true })
      fs.renameSync('disk/aside', 'disk/data/reserve')
      await restartWithout('${lack}')
      await restartWithout('${lack}')
      console.log(JSON.parse(fs.readFileSync('disk/data/node.json')).openLock)`
    assert.equal((await run(t, program)).join(), '1,2,1,2,1,2,null')
  })
}

test('an existing dataDir on a read-only disk is UNAVAILABLE', { skip }, async t => {
  const program = `
    execSync('mount -o remount,bind,ro disk')
    await Metastore.open(options).catch(({ code, message }) => console.log(code, message))`
  const [said] = await run(t, program)
  assert.match(said, /^UNAVAILABLE dataDir .*data cannot be used: EROFS.* Its disk is read-only/)
})
