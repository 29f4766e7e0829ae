/**
 * Goal: a search by key or text finds each matching record once, in steps within the page's limits,
 * and stops when it is cancelled. Method: one broker, requests for the page's data, a real Chromium.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, type TestContext, test } from 'node:test'
import { expectFitsPhone, withoutBrowser, withPage } from '../../../test/support/browser.ts'
import { RECORD_GETS, RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { GROUP_PARTITIONS } from '../../src/page/matching-records.ts'
import { create, send, TIMEOUT } from '../cluster/calls.ts'
import { CODECS } from '../compressors.ts'
import { startBroker, until } from '../support/kit.ts'
import { type Answer, PageClient, valuesIn } from './scene.ts'

type Fields = Record<string, string | number>

const page = await PageClient.onFreePort()
const kit = await startBroker({
  http: { port: page.port },
  topicDefaults: { 'retention.ms': -1 },
  upkeep: { levelling: false },
})
after(() => kit[Symbol.asyncDispose]())
const { broker, bucket } = kit
await create(broker.address, 'empty')

async function stepsOf(name: string, fields: Fields): Promise<Answer[]> {
  const steps = [await page.get('records', { name, ...fields })]
  for (let [{ next }] = steps; next !== null; { next } = steps[steps.length - 1]) {
    steps.push(await page.get('records', { name, ...fields, resume: next }))
  }
  return steps
}

async function found(name: string, fields: Fields): Promise<string> {
  return (await stepsOf(name, fields)).flatMap(valuesIn).join(' ')
}

test('a search reads ahead, with one GET for the partitions of an object', async t => {
  await create(broker.address, 'shared', 12)
  const [puts, gets] = [bucket.count(RECORD_PUTS), bucket.count(RECORD_GETS)]
  for (let round = 0; round < 40; round++) {
    const timestamp = 1000 + round
    const records = Array.from({ length: 12 }, (_, partition) => {
      return { value: `${round}.${partition}.`, partition, timestamp }
    })
    await broker.produce('shared', records)
  }
  const get = broker.store.objects.get.bind(broker.store.objects)
  let [inFlight, most] = [0, 0]
  t.mock.method(broker.store.objects, 'get', (...call: Parameters<typeof get>) => {
    most = Math.max(most, ++inFlight)
    return get(...call).finally(() => inFlight--)
  })
  assert.equal(await found('shared', { text: '0.7.' }), '30.7. 20.7. 10.7. 0.7.')
  const objects = bucket.count(RECORD_PUTS) - puts
  // An object at the border of two windows is read twice.
  assert.ok(bucket.count(RECORD_GETS) - gets <= objects + 10, `for ${objects} objects`)
  assert.equal(most, 8)
})

test('a key is matched whole, and a text literally in keys, values and headers', async () => {
  await create(broker.address, 'fields')
  await broker.produce('fields', [
    { key: 'ab', value: 'one' },
    { key: 'abc', value: 'two' },
    { key: null, value: 'ab.*c' },
    { key: 'x', value: 'name', headers: { cab: 'y' } },
    { key: 'x', value: 'header', headers: { empty: null, h: '€ab' } },
    { key: 'AB', value: 'upper' },
    { key: 'far', value: `${'z'.repeat(40_000)}end` },
  ])
  assert.equal(await found('fields', { key: 'ab' }), 'one')
  assert.equal(await found('fields', { text: 'ab' }), 'header name ab.*c two one')
  assert.equal(await found('fields', { text: '.*' }), 'ab.*c')
  assert.equal(await found('fields', { text: '€', key: 'x' }), 'header')
  // The length of the value, 3, is the byte 6 between the key and the value.
  assert.equal(await found('fields', { text: 'ab\u0006one' }), '')
  const [{ records }] = await stepsOf('fields', { text: 'zend' })
  assert.deepEqual([records.length, records[0].value.isCut], [1, true])
})

test('the steps find each match once, in a topic of several groups of partitions', async () => {
  const partitions = [0, 1, GROUP_PARTITIONS - 1, GROUP_PARTITIONS, 2 * GROUP_PARTITIONS + 3]
  await create(broker.address, 'wide', 2 * GROUP_PARTITIONS + 5)
  const all = Array.from({ length: 150 }, (_, n) => ({
    ...{ key: n % 3 === 0 ? 'wanted' : 'other', value: String(n) },
    ...{ partition: partitions[n % 5], timestamp: 1000 + n },
  }))
  for (let from = 0; from < 150; from += 50)
    await broker.produce('wide', all.slice(from, from + 50))
  const wanted = all.filter(({ key }) => key === 'wanted').map(({ value }) => value)
  const steps = await stepsOf('wide', { key: 'wanted', limit: 7 })
  assert.deepEqual(steps.flatMap(valuesIn).sort(), wanted.toSorted())
  let left = all.length
  for (const step of steps) {
    left -= step.searched
    assert.deepEqual([step.left, step.records.length <= 7, step.problems], [left, true, []])
  }
  assert.equal(left, 0)
  assert.equal(await found('wide', { key: 'wanted' }), wanted.toReversed().join(' '))
  assert.equal(await found('wide', { key: 'wanted', time: 1141 }), '147 144 141')
  const range = { partition: 0, offset: 3, before: 10, limit: 1 }
  assert.equal(await found('wide', { key: 'wanted', ...range }), '45 30 15')
})

test('a step ends at its limit of bytes, and the next one goes on', async () => {
  const topic = await create(broker.address, 'large')
  await send(broker.address, topic, 0, { codec: CODECS.lz4, value: Buffer.from('a needle') })
  const hay = { codec: CODECS.zstd, value: Buffer.alloc(13 * 2 ** 20, 'x') }
  for (let i = 0; i < 5; i++) await send(broker.address, topic, 0, hay)
  const steps = await stepsOf('large', { text: 'needle' })
  assert.ok(steps[0].searched <= 5 && steps[0].left > 0)
  assert.deepEqual(steps.flatMap(valuesIn), ['a needle'])
})

test('an extent that the bucket did not give is read by the next step', async () => {
  await create(broker.address, 'failing')
  await broker.produce('failing', [{ value: 'tea' }])
  const failing = bucket.fail(RECORD_GETS)
  const step = await page
    .get('records', { name: 'failing', text: 'tea' })
    .finally(() => failing.end())
  assert.deepEqual([step.searched, step.left], [0, 1])
  assert.match(step.problems[0], /were not read from the bucket/)
  assert.equal(await found('failing', { text: 'tea', resume: step.next }), 'tea')
})

test('a wrong search is rejected with its cause', async () => {
  await create(broker.address, 'wrong', 2)
  const resumes = ['1', '0.1.2.3', '0.-1', '0..1', `0.${'z'.repeat(20)}`, 'ä']
  for (const [fields, error] of [
    [{ text: 'é'.repeat(513) }, /^text must have at most 1024 bytes/],
    [{ resume: '0' }, /^resume needs a key or a text/],
    ...resumes.map((resume): [Fields, RegExp] => [{ key: 'k', resume }, /^resume must be/]),
  ] as [Fields, RegExp][]) {
    const response = await page.fetch('records', { name: 'wrong', ...fields })
    assert.equal(response.status, 400)
    assert.match(((await response.json()) as Answer).error, error)
  }
})

/** Ends a search whose read of the bucket is held, and checks that the broker stops it. */
async function expectCancelled(t: TestContext, begin: () => unknown, cancel: () => unknown) {
  const gets = t.mock.method(broker.store.objects, 'get')
  using held = bucket.hold(RECORD_GETS)
  await begin()
  await held.reached()
  await cancel()
  await until(() => gets.mock.calls.at(-1)?.arguments[2]?.signal?.aborted)
  const count = gets.mock.callCount()
  held.end()
  // Searches run one at a time, so this one begins after the cancelled one has ended.
  await page.get('records', { name: 'empty', key: 'k' })
  assert.equal(gets.mock.callCount(), count)
  gets.mock.restore()
}

test('a cancelled search reads no more from the bucket', TIMEOUT, async t => {
  await create(broker.address, 'cancelled')
  for (const value of 'abc') await broker.produce('cancelled', [{ value }])
  const request = new AbortController()
  const url = `${page.url}kafka/records?name=cancelled&text=z`
  let response: Promise<unknown> | undefined
  const begin = (): void => {
    response = fetch(url, { signal: request.signal }).catch(({ name }) => name)
  }
  await expectCancelled(t, begin, () => request.abort())
  assert.equal(await response, 'AbortError')
})

test('a user searches, goes on, and cancels', { ...TIMEOUT, skip: withoutBrowser }, async t => {
  const markup = '<img src=x onerror="throw 1">&#?%'
  await create(broker.address, 'orders')
  const records = Array.from({ length: 120 }, (_, n) => ({
    key: `k${n}`,
    value: n % 2 === 0 ? `${markup} ${n}` : 'other',
  }))
  await broker.produce('orders', records)
  await withPage(page.url, {}, async browser => {
    browser.setDefaultTimeout(90_000)
    const press = (name: string): Promise<void> => browser.getByRole('button', { name }).click()
    const see = (text: string): Promise<void> => browser.getByText(text).first().waitFor()
    await browser.goto(`${page.url}#topic?name=orders`)
    await see('50 records')
    await browser.getByLabel('Contains').fill(markup)
    await press('Read')
    await see('Paused: 100 of 120 offsets searched, 50 matches.')
    await expectCancelled(
      t,
      () => press('Continue'),
      () => press('Cancel'),
    )
    await see('Paused: 100 of 120')
    await press('Continue')
    await see('Complete: 120 of 120 offsets searched, 60 matches.')
    assert.equal(await browser.locator('summary .value').last().innerText(), `${markup} 0`)
    assert.equal(await browser.locator('summary').count(), 60)
    assert.equal(await browser.locator('main img').count(), 0)
    assert.equal(await browser.getByLabel('Contains').inputValue(), markup)
    await expectFitsPhone(browser)

    await browser.getByLabel('Contains').fill('')
    await browser.getByLabel('Key is').fill('k7')
    await press('Read')
    await see('Complete: 120 of 120 offsets searched, 1 match.')
    // Leaving the topic cancels its search too.
    const leave = (): Promise<void> => browser.getByRole('link', { name: 'Topics' }).click()
    await expectCancelled(t, () => press('Read'), leave)
  })
})
