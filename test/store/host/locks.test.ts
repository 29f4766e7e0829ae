/**
 * Goal: a store opens on Alpine, and where no addon loads; and its locks exclude all others there
 * too, whichever kind of lock those have, until their holder dies.
 * Method: processes that seem to run on Alpine, or have --no-addons.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, type TestContext, test } from 'node:test'
import { putOnce } from '../../../src/shared/bucket/conditional-put.ts'
import type { PutOptions } from '../../../src/shared/bucket/object-store.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { runHost } from './host-process.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'only Linux locks by sockets' }
const FILE_LOCK = import.meta.resolve('../../../src/shared/system/file-lock.js')
/** The addon's loader knows Alpine by this file. */
const ALPINE = `
  const fs = process.getBuiltinModule('node:fs')
  const { existsSync } = fs
  fs.existsSync = path => path === '/etc/alpine-release' || existsSync(path)
`
const KINDS = { addon: [], socket: ['--no-addons'], alpine: [] }
type Kind = keyof typeof KINDS

/** A path that is too long for a socket. */
async function lockPath(context: TestContext): Promise<string> {
  const root = await temporaryDirectory()
  context.after(() => rm(root, { recursive: true }))
  await mkdir(join(root, 'd'.repeat(120)))
  return join(root, 'd'.repeat(120), 'LOCK')
}

function start(context: TestContext, kind: Kind, script: string, prefix: string[] = []) {
  const program = `${kind === 'alpine' ? ALPINE : ''}
    const { tryLockFile } = await import('${FILE_LOCK}')
    ${script}`
  const node = [process.execPath, ...KINDS[kind], '--input-type=module', '--eval', program]
  const [command, ...args] = [...prefix, ...node]
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'], timeout: 60_000 })
  context.after(() => child.kill('SIGKILL'))
  return child
}

/** A process that tries to take the lock whenever it is asked to. */
function contender(context: TestContext, kind: Kind, path: string, prefix?: string[]) {
  const script = `
    for await (const _ of process.stdin) console.log(!!(await tryLockFile(${JSON.stringify(path)})))`
  const child = start(context, kind, script, prefix)
  return {
    child,
    async gets(): Promise<boolean> {
      child.stdin.write('?')
      return JSON.parse(String((await once(child.stdout, 'data'))[0]))
    },
  }
}

describe('a lock', ON_LINUX, () => {
  for (const [first, second] of [
    ['socket', 'socket'],
    ['socket', 'addon'],
    ['addon', 'socket'],
    ['alpine', 'addon'],
  ] as const) {
    test(`by ${first} keeps out one by ${second}, until it is killed`, async context => {
      const path = await lockPath(context)
      const [holder, other] = [contender(context, first, path), contender(context, second, path)]
      assert.deepEqual([await holder.gets(), await holder.gets()], [true, false])
      holder.child.kill('SIGSTOP')
      assert.equal(await other.gets(), false)
      holder.child.kill('SIGKILL')
      await once(holder.child, 'exit')
      assert.equal(await other.gets(), true)
      const sockets = await readdir(`${path}.sockets`).catch(() => [])
      assert.equal(sockets.length, second === 'socket' ? 1 : 0)
    })
  }

  const container = ['unshare', '-r', '--net', '--pid', '--mount-proc', '--kill-child']
  const canUnshare = spawnSync(container[0], [...container.slice(1), 'true']).status === 0
  for (const kind of ['socket', 'addon'] as const) {
    test(`by ${kind} keeps out one by socket in another container`, {
      skip: !canUnshare && 'this user may not make namespaces',
    }, async context => {
      const path = await lockPath(context)
      assert.equal(await contender(context, kind, path).gets(), true)
      assert.equal(await contender(context, 'socket', path, container).gets(), false)
    })
  }

  test('has one holder at a time, when both kinds contend', async context => {
    const path = await lockPath(context)
    await writeFile(`${path}.count`, '0')
    const script = `
      const { readFile, writeFile } = await import('node:fs/promises')
      const path = ${JSON.stringify(path)}
      await Promise.all([1, 2].map(async () => {
        for (let done = 0; done < 15; await new Promise(resolve => setTimeout(resolve, 2))) {
          const lock = await tryLockFile(path)
          if (lock === undefined) continue
          const count = Number(await readFile(path + '.count', 'utf8'))
          await new Promise(resolve => setTimeout(resolve, 1))
          await writeFile(path + '.count', String(count + 1))
          lock.release()
          done++
        }
      }))`
    const kinds = ['socket', 'socket', 'addon'] as const
    const ends = await Promise.all(kinds.map(kind => once(start(context, kind, script), 'exit')))
    assert.deepEqual(ends.flat(), [0, null, 0, null, 0, null])
    assert.equal(await readFile(`${path}.count`, 'utf8'), '90')
  })
})

describe('a store with its bucket in a directory works', ON_LINUX, () => {
  const USE = `
    for (const key of ['a', 'b']) {
      const store = await open()
      await assert.rejects(open(), { code: 'CONFLICT', message: /open in another/ })
      await store.records('notes').put(tp, key, Buffer.from('x'))
      await store.flush()
      assert.ok(await store.records('notes').get(tp, 'a'))
      await store.close()
    }
    console.log(fs.existsSync('data/LOCK.sockets'), fs.existsSync('bucket/.tmp-lock.sockets'))`

  test('on Alpine, with the addon', async () => {
    const env = { NODE_OPTIONS: '-r ./alpine.cjs', WAYMARK_THREAD_PRELOADS: '1' }
    assert.equal(await runHost(USE, { env, files: { 'alpine.cjs': ALPINE } }), 'false false')
  })

  test('without any addon', async () => {
    assert.equal(await runHost(USE, { nodeArgs: ['--no-addons'] }), 'true true')
  })
})

test('without metadata, a put whose answer is lost knows its object by the bytes', async () => {
  class Bucket extends MemoryObjectStore {
    override async put(key: string, body: Uint8Array, options: PutOptions): Promise<never> {
      await super.put(key, body, { ...options, metadata: {} })
      throw new Error('the answer is lost')
    }
  }
  const bucket = new Bucket()
  const put = (byte: number) => putOnce(bucket, 'a', Uint8Array.of(byte), { deadlineMs: 60_000 })
  assert.deepEqual([await put(1), await put(2)], ['created', 'exists'])
})

test("a lock loads the addon, and none of its package's modules", ON_LINUX, async context => {
  const script = `
    await tryLockFile(${JSON.stringify(await lockPath(context))})
    const { cache } = process.getBuiltinModule('node:module').createRequire('${FILE_LOCK}')
    console.log(Object.keys(cache).filter(path => path.includes('fs-native-extensions')).join())`
  const [loaded] = await once(start(context, 'addon', script).stdout, 'data')
  assert.match(String(loaded), /^[^,]+\.node\n$/)
})

test("the addon's builds for glibc need only what musl has as well", {
  skip: spawnSync('readelf', ['-v']).status !== 0 && 'readelf is not installed',
}, () => {
  const inBoth = `malloc realloc free memcpy memmove strdup strlen __errno_location syscall fcntl
    fallocate fgetxattr fsetxattr fremovexattr flistxattr`.split(/\s+/)
  for (const arch of ['x64', 'arm64']) {
    const build = `prebuilds/linux-${arch}/fs-native-extensions.node`
    const { pathname } = new URL(build, import.meta.resolve('fs-native-extensions'))
    const listing = String(execFileSync('readelf', ['-W', '-d', '--dyn-syms', pathname]))
    assert.deepEqual(listing.match(/(?<=Shared library: \[)[^\]]+/g), ['libc.so.6'])
    const needed = listing.match(/(?<=GLOBAL +DEFAULT +UND )(?!napi_|uv_)\w+/g)
    assert.deepEqual(new Set(needed), new Set(inBoth))
  }
})
