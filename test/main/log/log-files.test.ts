/**
 * Goal: each round of a durable log is synced: by its write where the system does that, else by a
 * call of its own.
 * Method: a real directory; the flags that Linux shows for open files, and counted calls.
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { DiskLog } from '../../../src/main/log/disk-log.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { bytesOf } from './log-driver.ts'

const IS_LINUX = process.platform === 'linux'

function syncsWrites(fd: number): boolean {
  const flags = /^flags:\s+(\d+)/m.exec(fs.readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))
  return (Number.parseInt(flags?.[1] ?? '', 8) & fs.constants.O_DSYNC) !== 0
}

for (const durability of ['fsync', 'os'] as const) {
  test(`with durability ${durability}, a round has the syncs that it needs`, async t => {
    const directory = await temporaryDirectory()
    t.after(() => rm(directory, { recursive: true }))
    await using log = await DiskLog.open({ directory, durability, onFatal: assert.fail })
    const writes = t.mock.method(fs, 'write').mock
    const syncs = t.mock.method(fs, 'fdatasync').mock
    log.append(1, 1, 1, 0, bytesOf('a'))
    await log.drained()
    const isDurable = durability === 'fsync'
    assert.equal(writes.callCount(), 1)
    assert.equal(syncs.callCount(), isDurable && !IS_LINUX ? 1 : 0)
    if (IS_LINUX) assert.equal(syncsWrites(Number(writes.calls[0].arguments[0])), isDurable)
  })
}
