/**
 * Goal: where open() cannot write to dataDir or to the bucket's directory, it says why at once.
 * Method: file systems that are read-only or full, mounted where only a child process sees them, and
 * a directory without write permission. The child has no right to ignore permissions, as root has.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const ENTRY = new URL('../../../src/index.js', import.meta.url).href
/** Opens one store with its dataDir in `bad`, and one with its bucket there. */
const PROGRAM = `
  import { Metastore } from '${ENTRY}'
  const said = []
  for (const [data, bucket] of [['bad', 'good'], ['good', 'bad']]) {
    // Longer than the test may take.
    const options = { dataDir: data + '/data', objectStore: 'file:' + bucket + '/bucket', openTimeoutMs: 3_600_000 }
    await Metastore.open(options).then(
      () => said.push('opened'),
      ({ name, code, message }) => said.push([name, code, message].join(' ')),
    )
  }
  console.log(JSON.stringify(said))
  process.exit()
`
const DROP_RIGHTS = 'setpriv --bounding-set=-dac_override,-dac_read_search'
const CASES = [
  ['EROFS', 'INVALID_REQUEST', 'mount -t tmpfs -o ro none bad'],
  ['EACCES', 'INVALID_REQUEST', 'chmod 555 bad'],
  // Without room for a directory, and for a file's contents.
  ['ENOSPC', 'UNAVAILABLE', 'mount -t tmpfs -o nr_inodes=1 none bad'],
  ['ENOSPC', 'UNAVAILABLE', 'mount -t tmpfs -o size=4k none bad; echo full > bad/file'],
] as const

const probe = `mount -t tmpfs none /tmp && ${DROP_RIGHTS} true`
const canMount = spawnSync('unshare', ['-rm', 'sh', '-c', probe]).status === 0
const skip = !canMount && 'this system lets no process mount a file system for itself'

let root = ''
before(async () => {
  root = await temporaryDirectory()
})
after(() => rm(root, { recursive: true }))

for (const [index, [reason, code, setup]] of CASES.entries()) {
  test(`${reason} after ${setup}`, { skip }, async () => {
    const cwd = join(root, String(index))
    await mkdir(join(cwd, 'bad'), { recursive: true })
    await mkdir(join(cwd, 'good'))
    const script = `${setup}; exec ${DROP_RIGHTS} "$@"`
    const node = [process.execPath, '--input-type=module', '--eval', PROGRAM]
    const child = ['-rm', 'sh', '-c', script, 'sh', ...node]
    const { stdout } = await promisify(execFile)('unshare', child, { cwd, timeout: 60_000 })
    const [dataDir, bucket] = JSON.parse(stdout)
    const path = join(cwd, 'bad')
    assert.ok(dataDir.startsWith(`MetastoreError ${code} dataDir ${path}/data cannot`), dataDir)
    assert.match(dataDir, new RegExp(`: ${reason}: `))
    assert.ok(bucket.startsWith('MetastoreError UNAVAILABLE '), bucket)
    assert.ok(bucket.includes(`${path}/bucket: ${reason}: `), bucket)
  })
}
