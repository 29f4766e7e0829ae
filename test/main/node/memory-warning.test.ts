/** Goal: a store under too low a memory limit warns, and the sizes that it names fit. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Metastore } from '../../../src/index.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import { memoryWarning } from '../../../src/main/node/memory-warning.ts'
import { memoryLimitBytes } from '../../../src/shared/system/memory-limit.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const MIB = 1024 * 1024
const DEFAULTS = { workers: 1, memtableBytesMax: 32 * MIB, blockCacheBytesMax: 64 * MIB }

test('the advised sizes end the warning', () => {
  let advised = 0
  for (const sizes of [
    DEFAULTS,
    { ...DEFAULTS, workers: 71 },
    { workers: 4, memtableBytesMax: MIB, blockCacheBytesMax: 4096 * MIB },
  ]) {
    for (const shards of [1, 8, 64]) {
      for (let limit = 128 * MIB; limit < 6000 * MIB; limit += 61 * MIB) {
        const warning = memoryWarning(sizes, shards, limit)
        if (warning === undefined || warning.endsWith('do not fit')) continue
        const named = [...warning.matchAll(/(workers|\w+Max) to (\d+)/g)]
        const changes = Object.fromEntries(named.map(([, name, bytes]) => [name, Number(bytes)]))
        assert.equal(memoryWarning({ ...sizes, ...changes }, shards, limit), undefined, warning)
        advised++
      }
    }
  }
  assert.ok(advised > 100)
  assert.equal(memoryWarning(DEFAULTS, 8, 1024 * MIB), undefined)
  assert.match(memoryWarning(DEFAULTS, 8, 256 * MIB) ?? '', /Raise the limit: even small/)
})

test('each worker that starts counts, and none makes a limit too low for any setting', () => {
  const many = { ...DEFAULTS, workers: 71 }
  assert.match(memoryWarning(many, 8, 1024 * MIB) ?? '', /on 8 workers .* set workers to 4 and/)
  assert.equal(memoryWarning(many, 1, 512 * MIB), undefined)
  for (let limit = 300 * MIB; limit < 1024 * MIB; limit += 7 * MIB) {
    const isHopeless = (sizes = DEFAULTS) => memoryWarning(sizes, 64, limit)?.endsWith('not fit')
    assert.equal(isHopeless(many), isHopeless())
  }
})

test('0, 2^64 and nothing mean that there is no limit', t => {
  for (const value of [0, 2 ** 64, undefined]) {
    const { mock } = t.mock.method(process, 'constrainedMemory', () => value)
    assert.equal(memoryLimitBytes(), Number.POSITIVE_INFINITY)
    mock.restore()
  }
})

test('open() warns under a limit of 512 MiB', async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  t.mock.method(process, 'constrainedMemory', () => 512 * MIB)
  const warnings: string[] = []
  const logger = { ...SILENT, warn: (_: object, message: string) => void warnings.push(message) }
  await using _ = await Metastore.open({ dataDir, objectStore: 'memory:limit', logger, workers: 2 })
  assert.match(
    warnings.join(),
    /537 MB .* 8 busy shards on 2 workers .* workers to 1 and memtableBytesMax to 5242880 /,
  )
})
