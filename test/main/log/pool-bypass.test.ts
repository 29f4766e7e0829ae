/**
 * Goal: the log goes on while the host has all of libuv's threads, also into new segments. A write
 * that has waited in the pool does no harm when it happens in the end.
 * Method: reads of a FIFO take all threads, until the test writes to it.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { DiskLog } from '../../../src/main/log/disk-log.ts'
import { PoolBypass } from '../../../src/main/log/pool-bypass.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const THREADS = Number(process.env.UV_THREADPOOL_SIZE ?? 4)
const ENTRIES = 40
const skip = process.platform !== 'linux'

/** @returns frees the threads */
function jam(directory: string): () => Promise<void> {
  const fifo = join(directory, 'fifo')
  execFileSync('mkfifo', [fifo])
  const fd = fs.openSync(fifo, 'r+')
  const read = (): Promise<unknown> => promisify(fs.read)(fd, new Uint8Array(1), 0, 1, null)
  const reads = Array.from({ length: THREADS }, read)
  return async () => {
    fs.writeSync(fd, new Uint8Array(THREADS))
    await Promise.all(reads)
    fs.closeSync(fd)
  }
}

const payloadOf = (index: number): Uint8Array => new Uint8Array(500).fill(index)

for (const durability of ['fsync', 'os'] as const) {
  test(`a log with ${durability} goes on while the pool is jammed`, { skip }, async t => {
    const directory = await temporaryDirectory()
    t.after(() => fs.rmSync(directory, { recursive: true }))
    const warnings: string[] = []
    const logger = { info() {}, warn: (_: object, text: string) => void warnings.push(text) }
    const options = { directory: join(directory, 'log'), durability, segmentBytesMax: 4096 }
    const log = await DiskLog.open({ ...options, logger, onFatal: assert.fail })
    const free = jam(directory)
    try {
      for (let index = 1; index <= ENTRIES; index++) {
        log.append(0, 1, index, 1, payloadOf(index))
        await Promise.race([
          log.drained(),
          sleep(20_000, 'the log stands still', { ref: false }).then(assert.fail),
        ])
      }
    } finally {
      await free()
      await log.close()
    }
    assert.match(warnings.join(), /UV_THREADPOOL_SIZE/)

    await using again = await DiskLog.open({ ...options, onFatal: assert.fail })
    const entries = again.entries(0, 1, ENTRIES + 1, Number.POSITIVE_INFINITY)
    assert.deepEqual(
      entries.map(({ payload }) => new Uint8Array(payload)),
      Array.from({ length: ENTRIES }, (_, i) => payloadOf(i + 1)),
    )
  })
}

test('the late failure of a call that was made again fails the next call', { skip }, async t => {
  const directory = await temporaryDirectory()
  t.after(() => fs.rmSync(directory, { recursive: true }))
  const bypass = new PoolBypass(() => {}, true)
  const inPool: ((error: Error | null) => void)[] = []
  const call = (): Promise<unknown> =>
    new Promise(resolve => {
      bypass.repeatable(
        done => inPool.push(done),
        async () => {},
        (...outcome) => resolve(outcome),
      )
    })
  const free = jam(directory)
  const failure = new Error('EIO')
  try {
    assert.deepEqual(await call(), [null, true])
    inPool[0](failure)
    assert.deepEqual(await call(), [failure, false])
  } finally {
    await free()
    await bypass.close()
  }
})
