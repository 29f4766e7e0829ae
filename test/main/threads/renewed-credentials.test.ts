/**
 * Goal: a provider in `s3.credentials` is asked again in time, seldom, and holds up no request.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { Metastore, type S3Credentials, type S3Options } from '../../../src/index.ts'
import { RenewedCredentials } from '../../../src/main/threads/renewed-credentials.ts'
import { failure, MockS3 } from '../../s3/mock-s3.ts'
import { mockClock } from '../../support/mock-clock.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'

const MINUTE = 60_000
const SECRET = 'do-not-tell'
const tp = { topicId: '0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11', partition: 0 }

function keys(id: number, livesMs?: number): S3Credentials {
  const expiry = livesMs === undefined ? {} : { expiration: new Date(Date.now() + livesMs) }
  return { accessKeyId: `key${id}`, secretAccessKey: SECRET, ...expiry }
}

function scene(t: TestContext, livesMs?: number) {
  mockClock(t)
  const provider = { calls: 0, answer: async (id: number) => keys(id, livesMs) }
  const renewed = new RenewedCredentials(() => provider.answer(++provider.calls))
  const after = async (ms: number, refused?: S3Credentials) => {
    t.mock.timers.tick(ms)
    const { accessKeyId } = await renewed.get(refused)
    await turn()
    return accessKeyId
  }
  return { provider, renewed, after }
}

for (const [livesMs, renewsMs] of [
  [60 * MINUTE, 55 * MINUTE],
  [4 * MINUTE, 2 * MINUTE],
]) {
  test(`keys that live ${livesMs} ms are renewed after ${renewsMs}, beside the requests`, async t => {
    const { provider, after } = scene(t, livesMs)
    assert.deepEqual(await Promise.all([after(0), after(0)]), ['key1', 'key1'])
    assert.deepEqual([await after(renewsMs - 1), provider.calls], ['key1', 1])
    assert.deepEqual([await after(1), await after(0), provider.calls], ['key1', 'key2', 2])
    assert.equal(await after(livesMs), 'key3')
  })
}

test('a provider that fails is asked once a second, and only expired keys fail', async t => {
  const { provider, after } = scene(t, 60 * MINUTE)
  await after(0)
  provider.answer = () => Promise.reject(new Error('no such role'))
  await after(55 * MINUTE)
  for (let i = 0; i < 30; i++) assert.equal(await after(100), 'key1')
  assert.equal(provider.calls, 2 + 3)
  await assert.rejects(after(5 * MINUTE), /s3\.credentials has failed: no such role/)
  provider.answer = async id => keys(id)
  assert.equal(await after(1000), 'key7')
})

test('a provider that hangs is given up, and asked again', async t => {
  const { provider, renewed, after } = scene(t)
  provider.answer = () => new Promise(() => {})
  const waiting = renewed.get()
  t.mock.timers.tick(10_000)
  await assert.rejects(waiting, /has not responded in 10000 ms/)
  provider.answer = async id => keys(id)
  assert.equal(await after(1000), 'key2')
})

test('keys that arrive after the timeout are used, unless newer ones are there', async t => {
  const { provider, after } = scene(t)
  const late: (() => void)[] = []
  provider.answer = id => new Promise(resolve => late.push(() => resolve(keys(id))))
  for (let i = 0; i < 2; i++) {
    const waiting = after(1000)
    t.mock.timers.tick(10_000)
    await assert.rejects(waiting, /has not responded/)
  }
  for (const arrive of late.reverse()) arrive()
  await turn()
  assert.equal(await after(0), 'key2')
})

test('keys without an expiration are renewed only when S3 refuses them', async t => {
  const { after } = scene(t)
  assert.deepEqual([await after(0), await after(1000 * MINUTE)], ['key1', 'key1'])
  assert.deepEqual([await after(0, keys(1)), await after(MINUTE, keys(1))], ['key2', 'key2'])
})

async function open(t: TestContext, mock: MockS3, s3: S3Options, warnings: string[] = []) {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  const warn = (_: object, message: string) => void warnings.push(message)
  const logger = { debug() {}, info() {}, warn, error: warn }
  const settings = { shards: 1, workers: 1, ioThreads: { min: 2, max: 2 }, logger }
  const bucket = { objectStore: 's3://bucket', s3: { ...mock.options, ...s3 } }
  return await Metastore.open({ dataDir, ...settings, ...bucket })
}

const signerOf = ({ headers }: MockS3['calls'][number]) =>
  /Credential=(\w+)/.exec(headers.authorization ?? '')?.[1]

test('the I/O threads follow a provider through an expiry and a revocation', async t => {
  const revoked = new Set<unknown>()
  const mock = await MockS3.listen({
    answer: call => (revoked.has(signerOf(call)) ? failure(400, 'ExpiredToken') : undefined),
  })
  t.after(() => mock.close())
  const asked: unknown[] = []
  const credentials = async (options?: object) => {
    const id = asked.push(options)
    return keys(id, id === 1 ? 1500 : 60 * MINUTE)
  }
  await using store = await open(t, mock, { credentials })
  const signersOfFlush = async () => {
    await store.records('k').put(tp, 'key', Buffer.from('value'))
    await store.flush()
    return mock.calls.splice(0).map(signerOf)
  }
  await until(async () => (await signersOfFlush()).includes('key2'))
  revoked.add('key2')
  assert.ok((await signersOfFlush()).includes('key3'))
  assert.deepEqual(
    asked,
    [false, false, true].map(forceRefresh => ({ forceRefresh })),
  )
})

test('a wrong result of a provider fails open(), and fixed keys that expire get a warning', async t => {
  const mock = await MockS3.listen()
  t.after(() => mock.close())
  const credentials = async () => ({ ...keys(1), expiration: SECRET }) as never
  await assert.rejects(open(t, mock, { credentials }), ({ message }: Error) => {
    assert.match(message, /s3\.credentials\(\)\.expiration must be a Date/)
    return !message.includes(SECRET)
  })
  assert.equal(mock.calls.length, 0)
  const warnings: string[] = []
  await (await open(t, mock, { credentials: keys(1, MINUTE) }, warnings)).close()
  assert.match(warnings.join(), /nothing renews them; pass their provider/)
})
