/**
 * Goal: Waymark makes the calls that another system or runtime needs, or names what that lacks.
 * Method: processes of Node that claim to be another host. The real ones run in
 * test/programs/runtimes/run.ts.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { isSameFileTime } from '../../../src/shared/system/disk.ts'
import { issue } from '../../support/authority.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'needs a system that ignores O_EXLOCK' }

/** The script has `assert`, `fs`, and load() for a module of src. */
async function runAs(platform: string, versions: object, script: string): Promise<void> {
  const cwd = await temporaryDirectory()
  const program = `
    import assert from 'node:assert/strict'
    import fs from 'node:fs'
    Object.defineProperty(process, 'platform', { value: '${platform}' })
    Object.assign(process.versions, ${JSON.stringify(versions)})
    const load = name => import('${import.meta.resolve('../../../src/')}' + name + '.js')
    ${script}`
  const args = ['--input-type=module', '--eval', program]
  await promisify(execFile)(process.execPath, args, { cwd, timeout: 120_000 }).finally(() =>
    rm(cwd, { recursive: true }),
  )
}

for (const [platform, versions, name] of [
  ['darwin', { bun: '1.2.3' }, 'Bun 1.2.3 on macOS'],
  ['win32', { deno: '2.3.4' }, 'Deno 2.3.4 on Windows'],
] as const) {
  test(`${name} is refused by name if it cannot lock, and loads no addon`, ON_LINUX, async () => {
    const script = `
      const { Metastore } = await load('index')
      let addons = 0
      process.dlopen = () => addons++
      const opening = Metastore.open({ dataDir: 'data', objectStore: 'memory:a' })
      await assert.rejects(opening, { code: 'INVALID_REQUEST', message: /^${name} .*cannot lock/ })
      assert.equal(addons, 0)`
    await runAs(platform, versions, script)
  })
}

test('Deno is named for each part of TLS that it lacks', async () => {
  const root = issue('root', { isAuthority: true })
  const middle = issue('middle', { isAuthority: true, by: root })
  const { key, cert } = issue('member', { by: middle })
  const script = `
    const { Broker } = await load('../broker/src/index')
    const lacks = need => ({ code: 'INVALID_REQUEST', message: RegExp(need + ', which Deno 2.3.4') })
    const tls = ${JSON.stringify({ key, cert, ca: middle.cert })}
    await assert.rejects(Broker.start({ listeners: [{ tls }] }), lacks('of certificates'))

    const { Sockets } = await load('main/net/sockets')
    await assert.rejects(Sockets.open({ clusterId: 'a', tls }), lacks('partial chains'))
    await Sockets.open({ clusterId: 'a', tls: { ...tls, ca: tls.ca + ${JSON.stringify(root.cert)} } })
    await assert.rejects(Sockets.open({ clusterId: 'a', secret: 'b' }), lacks('pre-shared key'))`
  await runAs(process.platform, { deno: '2.3.4' }, script)
})

test('Windows renames again while a file is in use, but not for ever', async () => {
  const script = `
    const { renameOver } = await load('shared/system/disk')
    const { clock } = await load('shared/clock')
    clock.setTimeout = run => setTimeout(run, 0)
    const outcomeOf = async (code, failures) => {
      let calls = 0
      const rename = async () => {
        if (calls++ < failures) throw Object.assign(new Error(code), { code })
      }
      return [await renameOver('a', 'b', rename).catch(error => error.code), calls]
    }
    assert.deepEqual(await outcomeOf('EPERM', 3), [undefined, 4])
    assert.deepEqual(await outcomeOf('EBUSY', Infinity), ['EBUSY', 31])
    assert.deepEqual(await outcomeOf('ENOENT', 3), ['ENOENT', 1])`
  await runAs('win32', {}, script)
})

test('Windows has its own names of files, and its own signals', async () => {
  const script = `
    const { DirectoryObjectStore } = await load('shared/bucket/stores/directory-object-store')
    await assert.rejects(new DirectoryObjectStore('.').put('a/b:c', Buffer.of(1)), {
      code: 'INVALID_REQUEST',
      message: "object key 'a/b:c' has ':', which Windows allows in no file name",
    })
    assert.deepEqual(fs.readdirSync('.'), [])

    const { isForeignPath } = await load('shared/system/disk')
    assert.equal(isForeignPath(${JSON.stringify('C:\\data')}), false)

    const { firstSignal, onReloadSignal } = await load('shared/system/signals')
    onReloadSignal(() => assert.fail('a closing console must end the process'))
    for (const signal of ['SIGINT', 'SIGBREAK', 'SIGHUP']) {
      const first = firstSignal()
      assert.equal(process.emit(signal, signal), true)
      assert.equal(await first, signal)
    }`
  await runAs('win32', {}, script)
})

test("a file's time equals its own milliseconds, and no other time", () => {
  assert.equal(isSameFileTime(7_000_123n, 7_000_123n), true)
  assert.equal(isSameFileTime(7_000_123n, 7_000_000n), true)
  assert.equal(isSameFileTime(7_000_000n, 7_999_999n), true)
  assert.equal(isSameFileTime(7_000_123n, 7_000_124n), false)
  assert.equal(isSameFileTime(7_000_000n, 8_000_123n), false)
})
