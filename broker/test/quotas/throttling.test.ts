/**
 * Goal: clients get Kafka's throttle times, and over a minute the rate of their quota.
 * Method: real requests to a broker whose clock the test moves. The test also keeps the times for
 * which connections are muted; muting.test.ts has the real ones.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { clock } from 'waymark/internal'
import { Broker, type QuotaOptions } from '../../src/index.ts'
import { Connection } from '../../src/network/connection.ts'
import { Quotas } from '../../src/quotas/quotas.ts'
import { API_TABLE } from '../../src/requests/table.ts'
import { ask } from '../acls/support.ts'
import { Scrape } from '../metrics/scrape.ts'
import { encode, messageOf } from '../protocol/contents.ts'
import { until, type WireClient } from '../support/wire-client.ts'
import {
  alter,
  change,
  connectAs,
  entityOf,
  fetchAll,
  produce,
  produceRequest,
  TOPIC,
} from './support.ts'

const MINUTE_MS = 60_000
/** The header of a flexible request, with a client id of three letters. */
const HEADER_BYTES = 14

/** The size of the value with which the request of produce() has so many bytes. */
function filling(sizeBytes: number): number {
  const { length } = encode(messageOf('Produce', 9, 'request'), produceRequest(sizeBytes))
  return 2 * sizeBytes - length - HEADER_BYTES
}

async function sceneOf(t: TestContext, quotas: QuotaOptions[]) {
  const broker = await Broker.start({ quotas, topics: { [TOPIC]: {} } })
  const time = { now: Math.ceil(clock.monotonicMs()) }
  const mutes: number[] = []
  const realTime = clock.monotonicMs
  clock.monotonicMs = () => time.now
  t.mock.method(Connection.prototype, 'mute', (durationMs: number) => mutes.push(durationMs))
  const clients: WireClient[] = []
  t.after(async () => {
    clock.monotonicMs = realTime
    for (const client of clients) client.close()
    await broker.close()
  })
  const connect = async (clientId = 'app'): Promise<WireClient> => {
    clients.push(await connectAs(broker.address, clientId))
    return clients[clients.length - 1]
  }

  /**
   * Each connection sends as soon as it may, but 5 ms after its last request.
   * @param send gives the amount that a request has used @returns the sums of the connections
   */
  const minuteOf = async (
    all: WireClient[],
    send: (client: WireClient) => Promise<number>,
  ): Promise<number[]> => {
    const end = time.now + MINUTE_MS
    const [sums, due] = [all.map(() => 0), all.map(() => time.now)]
    for (let count = 0; Math.min(...due) < end; count++) {
      assert.ok(count < 2000, 'nothing slows the clients')
      const i = due.indexOf(Math.min(...due))
      time.now = Math.max(time.now, due[i])
      sums[i] += await send(all[i])
      due[i] = time.now + 5 + (mutes.pop() ?? 0)
    }
    time.now = Math.min(...due)
    return sums
  }
  /** Checks the first minute, which has the burst, and the next. */
  const expectRate = async (
    connections: number,
    perSecond: number,
    send: (client: WireClient) => Promise<number>,
  ): Promise<void> => {
    const all = await Promise.all(Array.from({ length: connections }, () => connect()))
    for (const minute of [1, 2]) {
      const sums = await minuteOf(all, send)
      const ratio = sums.reduce((a, b) => a + b) / (60 * perSecond)
      t.diagnostic(`minute ${minute}: ${ratio.toFixed(3)} of the quota`)
      assert.ok(ratio >= 0.9 && ratio <= 1.1, `minute ${minute} has ${ratio} of the quota`)
      if (minute === 2) assert.ok(Math.min(...sums) > Math.max(...sums) / 2, `unfair: ${sums}`)
    }
  }
  return { broker, time, mutes, connect, expectRate }
}

for (const connections of [1, 8]) {
  test(`producers on ${connections} connections get their quota`, async t => {
    const scene = await sceneOf(t, [{ user: 'ANONYMOUS', producerByteRate: 20_000 }])
    await scene.expectRate(connections, 20_000, async client => {
      await produce(client, 10_000)
      return 10_000
    })
  })

  test(`consumers on ${connections} connections get their quota`, async t => {
    const scene = await sceneOf(t, [{ clientId: '<default>', consumerByteRate: 20_000 }])
    const producer = await scene.connect()
    for (let i = 0; i < 50; i++) await produce(producer, 10_000)
    await scene.expectRate(connections, 20_000, async client => (await fetchAll(client)).sizeBytes)
  })
}

/** Each ListGroups takes the main thread so long. */
function slowDown(t: TestContext, time: { now: number }, workMs: number): void {
  const { handle } = API_TABLE.ListGroups
  t.mock.method(API_TABLE.ListGroups, 'handle', (...given: Parameters<typeof handle>) => {
    time.now += workMs
    return handle(...given)
  })
}

test('requests get their share of the time', async t => {
  const scene = await sceneOf(t, [{ clientId: 'app', requestPercentage: 5 }])
  slowDown(t, scene.time, 20)
  await scene.expectRate(2, 50, client => ask(client, 'ListGroups', {}).then(() => 20))
})

test('the wait for time is a second at most, and holds for fetches too', async t => {
  const { time, mutes, connect } = await sceneOf(t, [{ clientId: 'app', requestPercentage: 1 }])
  slowDown(t, time, 500)
  const client = await connect()
  assert.equal((await ask(client, 'ListGroups', {})).throttleTimeMs, 1000)
  assert.deepEqual(await fetchAll(client), { throttleTimeMs: 1000, topics: 0, sizeBytes: 0 })
  assert.deepEqual(mutes, [1000, 1000])
})

test("a producer has Kafka's times, in old versions too, and after a rest again", async t => {
  const scene = await sceneOf(t, [{ clientId: '<default>', producerByteRate: 1000 }])
  const [first, second, other] = await Promise.all(['app', 'app', 'bpp'].map(scene.connect))
  assert.equal(await produce(first, filling(10_000)), 0)
  // (15 000 / 10 s - 1000) / 1000 * 10 s
  assert.equal(await produce(second, filling(5000)), 5000)
  assert.equal(await produce(other, 5000), 0)
  assert.ok((await produce(first, 1000, 3)) > 6000)
  assert.equal(scene.mutes.length, 2)
  assert.equal((await fetchAll(first)).throttleTimeMs, 0)
  scene.time.now += 20_000
  assert.equal(await produce(first, filling(12_000)), 2000)
})

test('a throttled fetch is empty, and a batch beyond the window gets through', async t => {
  const { time, connect } = await sceneOf(t, [{ user: '<default>', consumerByteRate: 1000 }])
  const [client, other] = [await connect(), await connect('other')]
  for (let i = 0; i < 2; i++) await produce(client, 30_000)
  const served = await fetchAll(client)
  assert.deepEqual([served.throttleTimeMs, Math.floor(served.sizeBytes / 1000)], [0, 30])
  for (const one of [client, other]) {
    const { throttleTimeMs, topics } = await fetchAll(one)
    assert.deepEqual([throttleTimeMs, topics], [1000, 0])
  }
  time.now += 30_000
  assert.equal((await fetchAll(client)).sizeBytes, 0)
  time.now += 200
  assert.deepEqual(await fetchAll(client), served)
})

test('consumers with large batches wait a second at a time, and take turns', async t => {
  const { time, mutes, connect } = await sceneOf(t, [{ clientId: 'app', consumerByteRate: 2500 }])
  await produce(await connect(), 10_000)
  const all = await Promise.all(Array.from({ length: 12 }, () => connect()))
  const [served, told, due]: number[][] = [[], [], all.map(() => time.now)]
  const begunAt = time.now
  while (served.length < 2 * all.length) {
    const i = due.indexOf(Math.min(...due))
    time.now = due[i]
    const { sizeBytes, throttleTimeMs } = await fetchAll(all[i])
    if (sizeBytes > 0) served.push(i)
    assert.ok(told.push(throttleTimeMs) < 2000, 'the line does not move')
    // The first client is the quickest, and would win every race.
    due[i] = time.now + throttleTimeMs + 1 + 5 * i
  }
  assert.deepEqual([Math.max(...told), Math.max(...mutes)], [1000, 1000])
  const turns = all.map((_, i) => served.filter(one => one === i).length)
  assert.ok(Math.min(...turns) >= 1 && Math.max(...turns) <= 3, `unfair: ${served}`)
  assert.equal(new Set(served.slice(-all.length)).size, all.length, `unfair: ${served}`)
  // The last batch is not paid for yet.
  const ratio = ((served.length - 1) * 4000) / (time.now - begunAt)
  assert.ok(ratio > 0.95 && ratio <= 1, `${ratio} of the quota`)
})

/** One consumer has used the burst of a quota, in which each fetch gets a batch of 20 s. */
async function usedUp(t: TestContext) {
  const scene = await sceneOf(t, [{ clientId: 'app', consumerByteRate: 1000 }])
  const first = await scene.connect()
  await produce(first, 20_000)
  const isServed = async (client: WireClient): Promise<boolean> =>
    (await fetchAll(client)).sizeBytes > 0
  assert.ok(await isServed(first))
  return { ...scene, first, isServed }
}

test('a consumer that misses its turn holds nobody up, and is served when it is back', async t => {
  const { time, connect, first, isServed } = await usedUp(t)
  const slow = await connect()
  assert.deepEqual([await isServed(slow), await isServed(first)], [false, false])
  time.now += 20_500
  const served: boolean[] = []
  for (const client of [first, first, slow, slow]) served.push(await isServed(client))
  assert.deepEqual(served, [true, false, true, false])
})

test('a consumer gains nothing by a new connection, and a closed one loses its place', async t => {
  const { time, connect, first, isServed } = await usedUp(t)
  const forget = t.mock.method(Quotas.prototype, 'forget')
  for (let i = 0; i < 10; i++) {
    const client = await connect()
    assert.equal(await isServed(client), false)
    client.close()
  }
  await until(() => forget.mock.callCount() === 10)
  time.now += 20_200
  assert.ok(await isServed(first))
})

test('fetches that wait side by side for a batch do not all take the same free quota', async t => {
  const { connect } = await sceneOf(t, [{ clientId: 'app', consumerByteRate: 1000 }])
  const all = await Promise.all(Array.from({ length: 8 }, () => connect()))
  const handle = t.mock.method(API_TABLE.Fetch, 'handle')
  const fetching = Promise.all(all.map(client => fetchAll(client, MINUTE_MS)))
  await until(() => handle.mock.callCount() === all.length)
  await produce(await connect(), 6000)
  const answers = (await fetching).map(one => `${one.sizeBytes > 0} ${one.throttleTimeMs}`)
  // The burst of 10 s lets two batches of 6 s begin.
  assert.deepEqual(answers.sort(), [...Array(6).fill('false 1000'), 'true 0', 'true 0'])
})

test('a change of its quota ends or shortens a mute, and no other change does', async t => {
  const { broker, mutes, connect } = await sceneOf(t, [])
  const setRate = (id: string, rate: number | null): Promise<void> =>
    alter(broker.address, change(entityOf(undefined, id), { producer_byte_rate: rate }))
  await setRate('app', 1000)
  await produce(await connect(), filling(100_000))
  await setRate('other', 1_000_000)
  for (const rate of [500, 5000, null]) await setRate('app', rate)
  assert.deepEqual(mutes, [90_000, 10_000, 0])
})

test('open connections follow a change, and a raised quota shortens the wait', async t => {
  const { broker, connect } = await sceneOf(t, [])
  const client = await connect()
  const setRate = (rate: number | null): Promise<void> =>
    alter(broker.address, change(entityOf(undefined, 'app'), { producer_byte_rate: rate }))
  assert.equal(await produce(client, 100_000), 0)
  await setRate(1000)
  assert.equal(await produce(client, filling(100_000)), 90_000)
  await setRate(10_000)
  assert.equal(await produce(client, filling(10_000)), 1000)
  client.clientId = 'another'
  assert.equal(await produce(client, 100_000), 0)
  client.clientId = 'app'
  await setRate(null)
  assert.equal(await produce(client, 100_000), 0)
})

test('metrics tell who is throttled, and hostile names stay text', async t => {
  const quotas = [{ user: '<default>', clientId: '<default>', producerByteRate: 1000 }]
  const { broker, connect } = await sceneOf(t, quotas)
  await produce(await connect(), filling(12_000))
  await produce(await connect('calm'), 100)
  await produce(await connect('a"} 1\n\u001b[2J'), 20_000)
  const scrape = await Scrape.of(broker)
  const labels = { quota: 'producer_byte_rate', user: 'ANONYMOUS' }
  const requests = scrape.by('client_id', 'throttled_requests_total', labels)
  const escaped = String.raw`a\"} 1\\x0a\\x1b[2J`
  assert.deepEqual(requests, { app: 1, [escaped]: 1 })
  assert.equal(scrape.sum('throttled_seconds_total', { client_id: 'app' }), 2)
})
