/** Goal: a disk whose inodes run out has no space for new files, however many bytes are free. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { test } from 'node:test'
import { freeBytesAt } from '../../../src/shared/system/free-space.ts'

test('free bytes count only while inodes are free, or are not counted at all', t => {
  const statfs = t.mock.method(fs, 'statfsSync')
  const freeBytesWith = (files: number, ffree: number): number | undefined => {
    const figures = { blocks: 100, bavail: 10, bsize: 4096, files, ffree }
    statfs.mock.mockImplementation(() => figures as never)
    return freeBytesAt('.')
  }
  assert.equal(freeBytesWith(1000, 500), 40_960)
  assert.equal(freeBytesWith(1000, 3), 0)
  assert.equal(freeBytesWith(0, 0), 40_960)
})

test('blocks are counted in frsize, if the runtime reports it', t => {
  const figures = { blocks: 100, bavail: 10, bsize: 1_048_576, frsize: 4096, files: 0, ffree: 0 }
  t.mock.method(fs, 'statfsSync', () => figures)
  assert.equal(freeBytesAt('.'), 40_960)
  figures.frsize = 0
  assert.equal(freeBytesAt('.'), 10_485_760)
})
