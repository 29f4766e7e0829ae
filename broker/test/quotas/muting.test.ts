/**
 * Goal: a throttled connection begins no request until its time is over, whatever its client does.
 * Method: the test keeps the timers of mutes, and ends them by hand.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { clock, type Timer } from 'waymark/internal'
import { Broker } from '../../src/index.ts'
import { GUARDED, logInAdmin } from '../acls/support.ts'
import { startWithPage } from '../page/scene.ts'
import { countMessages, until } from '../support/wire-client.ts'
import { alter, change, connectAs, entityOf, produce, produceRequest, TOPIC } from './support.ts'

const OPTIONS = { topics: { [TOPIC]: {} }, quotas: [{ clientId: 'app', producerByteRate: 1 }] }
/** At a byte a second, each request of the tests costs more; no other timer is so long. */
const MUTE_MS = 5_000_000

/** @returns the timers of the mutes that have not ended, with the functions that end them */
function keepMutes(t: TestContext): Map<Timer | undefined, () => void> {
  const mutes = new Map<Timer | undefined, () => void>()
  const { setTimeout, clear } = clock
  t.mock.method(clock, 'setTimeout', (run: () => void, delayMs: number) => {
    const timer = setTimeout(run, delayMs)
    if (delayMs < MUTE_MS) return timer
    mutes.set(timer, () => {
      clock.clear(timer)
      run()
    })
    return timer
  })
  t.mock.method(clock, 'clear', (timer: Timer | undefined) => {
    mutes.delete(timer)
    clear(timer)
  })
  return mutes
}

for (const acks of [1, 0]) {
  test(`requests with acks ${acks} that are sent at once begin one after each mute`, async t => {
    await using broker = await Broker.start(OPTIONS)
    const mutes = keepMutes(t)
    using client = await connectAs(broker.address, 'app')
    const sending = [1, 2, 3].map(() => client.call('Produce', 9, produceRequest(6000, acks)))
    // The last one, and those that want no answer, end with the connection.
    for (const one of sending) one.catch(() => {})
    for (const count of [1, 2]) {
      if (count > 1) for (const end of [...mutes.values()]) end()
      if (acks === 1) assert.ok((await sending[count - 1]).throttleTimeMs > MUTE_MS)
      const stored = (): Promise<number> => countMessages(broker.address, TOPIC)
      await until('the record is stored', async () => (await stored()) >= count)
      assert.deepEqual([await stored(), mutes.size], [count, 1])
    }
    await broker.close()
    assert.equal(mutes.size, 0)
  })
}

test('a request that waits behind a mute begins when the quota is raised', async t => {
  await using broker = await Broker.start(OPTIONS)
  const mutes = keepMutes(t)
  using client = await connectAs(broker.address, 'app')
  assert.ok((await produce(client, 6000)) > MUTE_MS)
  const waiting = produce(client, 6000)
  await alter(broker.address, change(entityOf(undefined, 'app'), { producer_byte_rate: 1e9 }))
  assert.deepEqual([await waiting, mutes.size], [0, 0])
})

test("a login counts for nobody, and then the user's quota holds", async () => {
  const quotas = [
    { user: 'ANONYMOUS', requestPercentage: 1e-9 },
    { user: 'admin', producerByteRate: 1 },
  ]
  const [broker, page] = await startWithPage({ ...GUARDED, topics: OPTIONS.topics, quotas })
  await using _ = broker
  using admin = await logInAdmin(broker.addressOf('admins'))
  assert.ok((await produce(admin, 6000)) > MUTE_MS)
  const seriesIn = (text: string): unknown => text.match(/(?<=throttled_requests_total)\{.*/g)
  const named = '{quota="producer_byte_rate",user="admin",client_id=""} 1'
  assert.deepEqual(seriesIn(await broker.metrics()), [named])
  // Beside logins, a port without a token tells no names.
  const open = await (await fetch(`${page.url}metrics`)).text()
  const unnamed = '{quota="producer_byte_rate",user="(other)",client_id="(other)"} 1'
  assert.deepEqual(seriesIn(open), [unnamed])
})
