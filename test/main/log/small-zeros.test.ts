/**
 * Goal: a lone round makes little of the system's cache dirty, because the zeros under it came in
 * small writes: in a new log, in later segments, and after a busy spell.
 * Method: a real directory; counted writes, and the bytes that Linux charges to the process.
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { segmentName } from '../../../src/codec/log/segment-header.ts'
import { DiskLog } from '../../../src/main/log/disk-log.ts'
import { PoolBypass } from '../../../src/main/log/pool-bypass.ts'
import { createZeros } from '../../../src/main/log/small-zeros.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'

const KIB = 1024
const MIB = 1024 * KIB
const skip = process.platform !== 'linux'

async function directoryOf(t: TestContext): Promise<string> {
  const directory = await temporaryDirectory()
  t.after(() => fs.rmSync(directory, { recursive: true }))
  return directory
}

function openLog(directory: string): Promise<DiskLog> {
  return DiskLog.open({ directory, durability: 'fsync', onFatal: assert.fail })
}

async function writeRounds(log: DiskLog, count: number, sizeBytes: number): Promise<void> {
  for (let round = 0; round < count; round++) {
    log.append(0, 1, log.lastIndex(0) + 1, 1, new Uint8Array(sizeBytes).fill(7))
    await log.drained()
  }
}

async function dirtyBytesOfLoneRound(log: DiskLog): Promise<number> {
  const charged = (): number =>
    Number(/^write_bytes: (\d+)/m.exec(fs.readFileSync('/proc/self/io', 'utf8'))?.[1])
  const before = charged()
  await writeRounds(log, 32, 1000)
  return (charged() - before) / 32
}

const hasNoCount = !fs.existsSync('/proc/self/io')

test('lone rounds make little dirty, also after a busy spell', { skip: hasNoCount }, async t => {
  await using log = await openLog(await directoryOf(t))
  const atFirst = await dirtyBytesOfLoneRound(log)
  assert.ok(atFirst <= 32 * KIB, `${atFirst} bytes in the first segment`)
  // Well into the first segment of 8 MiB, but not so far that the next one is begun.
  await writeRounds(log, 36, 256 * KIB)
  const afterwards = await dirtyBytesOfLoneRound(log)
  assert.ok(afterwards <= 32 * KIB, `${afterwards} bytes after a busy spell`)
})

for (const [load, rounds, roundBytes, pieceBytes] of [
  ['light', 150, 3500, 4 * KIB],
  ['busy', 3, 200_000, 16 * KIB],
] as const) {
  test(`a ${load} log writes its zeros ${pieceBytes} bytes at a time`, { skip }, async t => {
    const directory = await directoryOf(t)
    await using log = await openLog(directory)
    const writes = t.mock.method(fs, 'write').mock
    await writeRounds(log, rounds, roundBytes)
    const next = join(directory, `${segmentName(2)}.new`)
    await until(() => fs.statSync(next, { throwIfNoEntry: false })?.size === 2 * MIB)
    const pieces = writes.calls.filter(call => (call.arguments as unknown[])[3] === pieceBytes)
    assert.equal(pieces.length, (2 * MIB) / pieceBytes)
  })
}

for (const sizeBytes of [100_008, 4 * MIB + 8]) {
  test(`${sizeBytes} zeros replace a longer file; many need no trips to libuv`, async t => {
    const file = join(await directoryOf(t), 'zeros')
    fs.writeFileSync(file, new Uint8Array(sizeBytes + 5000).fill(1))
    const bypass = new PoolBypass(assert.fail, true)
    t.after(() => bypass.close())
    const writes = t.mock.method(fs, 'write').mock
    await createZeros(file, sizeBytes, Infinity, bypass)
    assert.ok(fs.readFileSync(file).equals(Buffer.alloc(sizeBytes)))
    assert.equal(writes.callCount(), sizeBytes > 4 * MIB ? 0 : 7)
  })
}
