/**
 * Goal: a broker's start suits a container and a Mac: it warns of a low memory limit, answers
 * /livez while its store opens, and syncs no directory that it throws away.
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { makeThrowawayDirectory } from '../../src/shared/files/temporary-directory.ts'
import { runtimeBytes } from '../../src/shared/system/memory-limit.ts'
import { isThrowaway } from '../../src/shared/system/throwaway.ts'
import { freePorts } from '../../test/support/free-ports.ts'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { TestBucket } from '../../test/support/test-bucket.ts'
import { Broker } from '../src/index.ts'
import { memoryWarning } from '../src/memory/limit-warning.ts'
import { sharesOf } from '../src/memory/shares.ts'
import { checkOptions } from '../src/options/broker-options.ts'
import { LogLines } from './support/log-lines.ts'

const MIB = 1024 * 1024

test('the advised memoryBytesMax is the greatest that fits', () => {
  const warningOf = (mib: number, limitMib: number, given = {}): string | undefined =>
    memoryWarning(mib * MIB, sharesOf(mib * MIB, given), { metastore: 1 }, limitMib * MIB)
  for (const limitMib of [450, 512, 1024, 1700]) {
    const mib = Number(/\((\d+) MiB\)$/.exec(warningOf(1024, limitMib) ?? '')?.[1])
    assert.equal(warningOf(mib, limitMib), undefined)
    assert.notEqual(warningOf(mib + 1, limitMib), undefined)
  }
  assert.equal(warningOf(1024, 2048), undefined)
  assert.match(warningOf(1024, 2048, { cacheBytesMax: 4096 * MIB }) ?? '', /without cacheBytesMax/)
  assert.match(warningOf(64, 256) ?? '', /even the least memoryBytesMax/)
})

test('the workers of both stores count, and the advised settings fit', () => {
  const warningOf = (bytes: number, workers: object, limitMib: number): string | undefined =>
    memoryWarning(bytes, sharesOf(bytes), workers, limitMib * MIB)
  for (const workers of [{ metastore: 64 }, { metastore: 1, source: 64 }]) {
    for (const limitMib of [512, 1024, 2048, 4000]) {
      const warning = warningOf(1024 * MIB, workers, limitMib) ?? ''
      const [, name, count] = /(\w+)\.workers to (\d+)/.exec(warning) ?? assert.fail(warning)
      const bytes = Number(/memoryBytesMax to (\d+)/.exec(warning)?.[1] ?? 1024 * MIB)
      assert.ok(bytes <= 1024 * MIB)
      assert.equal(warningOf(bytes, { ...workers, [name]: Number(count) }, limitMib), undefined)
    }
  }
})

test('a broker counts the workers that its store has started', async t => {
  // The budget fits beside two workers.
  t.mock.method(process, 'constrainedMemory', () => runtimeBytes() + 96 * MIB + 50e6)
  for (const shards of [2, 3]) {
    const dataDir = await temporaryDirectory()
    t.after(() => rm(dataDir, { recursive: true }))
    const metastore = { dataDir, objectStore: `memory:workers-${shards}`, shards, workers: 8 }
    const logger = new LogLines()
    await using _ = await Broker.start({ logger, metastore, memoryBytesMax: 64 * MIB })
    assert.equal(logger.matching(/or set metastore\.workers to 1$/).length, shards - 2)
  }
})

test('the default budget fits the limit of a container, without a warning', async t => {
  const { mock } = t.mock.method(process, 'constrainedMemory', () => 0)
  const budgetUnder = (limitMib: number): number => {
    mock.mockImplementation(() => limitMib * MIB)
    return checkOptions({}).memoryBytesMax
  }
  assert.deepEqual([0, 2048, 100].map(budgetUnder), [1024 * MIB, 1024 * MIB, 64 * MIB])
  for (const limitMib of [1500, 1024, 512]) {
    const bytes = budgetUnder(limitMib)
    assert.ok(1.5 * bytes + runtimeBytes() <= limitMib * MIB)
    assert.ok(1.5 * (bytes + MIB) + runtimeBytes() + 80e6 > limitMib * MIB)
  }
  const logger = new LogLines()
  await using _ = await Broker.start({ logger })
  assert.deepEqual(logger.matching(/limited to/), [])
})

test('a broker in memory with too large a budget warns under a limit of 512 MiB, and syncs nothing', async t => {
  t.mock.method(process, 'constrainedMemory', () => 512 * MIB)
  const file = await open(import.meta.filename)
  const syncs = [
    t.mock.method(Object.getPrototypeOf(file), 'sync'),
    t.mock.method(Object.getPrototypeOf(file), 'datasync'),
    t.mock.method(fs, 'fdatasync'),
  ]
  await file.close()
  const logger = new LogLines()
  const topics = { orders: { records: [{ value: 'tea' }] } }
  const broker = await Broker.start({ logger, topics, memoryBytesMax: 1024 * MIB })
  await broker.close()
  const advice = /^v2[0-3]/.test(process.version)
    ? /537 MB .* memoryBytesMax to 190840832 \(182 MiB\)$/
    : /537 MB .* memoryBytesMax to 123731968 \(118 MiB\)$/
  assert.equal(logger.matching(advice).length, 1)
  assert.deepEqual(
    syncs.map(({ mock }) => mock.callCount()),
    [0, 0, 0],
  )
})

test('only what lies in a throwaway directory is exempt from syncs, until its removal', async () => {
  const { path, remove } = await makeThrowawayDirectory('waymark-test-')
  const paths = [path, join(path, 'log'), `${path}2`, join(path, '..')]
  assert.deepEqual(paths.map(isThrowaway), [true, true, false, false])
  await remove()
  assert.deepEqual([isThrowaway(path), fs.existsSync(path)], [false, false])
})

test('/livez answers while the store opens, and a failed start frees the port', async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  const [port] = await freePorts(1)
  const probes = (): Promise<number[]> =>
    Promise.all(
      ['livez', 'healthz'].map(async path => {
        const headers = { connection: 'close' }
        return (await fetch(`http://127.0.0.1:${port}/${path}`, { headers })).status
      }),
    )
  const objectStore = new TestBucket()
  const held = objectStore.hold()
  const options = { metastore: { dataDir, objectStore }, http: { port } }
  const starting = Broker.start(options)
  await held.reached()
  const whileOpening = await probes().catch(String)
  held.end()
  await using broker = await starting
  assert.deepEqual(whileOpening, [200, 503])
  assert.deepEqual(await probes(), [200, 200])
  await broker.close()

  const wrong = { ...options, metastore: { ...options.metastore, shards: 5 } }
  await assert.rejects(Broker.start(wrong), /shards/)
  await assert.rejects(probes())
})
