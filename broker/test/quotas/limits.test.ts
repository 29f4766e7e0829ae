/** Goal: Kafka's precedence and sharing of quotas, and bounds on all that clients' ids leave. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { THROTTLED_MAX, Throttles } from '../../src/metrics/throttles.ts'
import { principalOf } from '../../src/network/identity.ts'
import { Meter } from '../../src/quotas/meter.ts'
import { checkQuotas, type QuotaOptions } from '../../src/quotas/options.ts'
import { QUOTAS } from '../../src/quotas/quota.ts'
import { type Limit, METERS_MAX, Quotas } from '../../src/quotas/quotas.ts'
import { RowTable } from '../../src/topics/row-table.ts'

const [ALICE, EACH] = [{ principal: 'User:alice' }, '<default>']

function quotasOf(given: QuotaOptions[]): Quotas {
  return new Quotas(new RowTable(QUOTAS, async () => {}), checkQuotas(given, 'quotas'))
}

test('the most specific entity counts, and its parts tell who shares the quota', () => {
  const order: QuotaOptions[] = [
    { user: 'alice', clientId: 'app' },
    { user: 'alice', clientId: EACH },
    { user: 'alice' },
    { user: EACH, clientId: 'app' },
    { user: EACH, clientId: EACH },
    { user: EACH },
    { clientId: 'app' },
    { clientId: EACH },
  ]
  const all = order.map((entity, i) => ({ ...entity, producerByteRate: 1000 * (i + 1) }))
  for (const [i, { user, clientId }] of order.entries()) {
    const quotas = quotasOf(all.slice(i))
    const limitOf = (name: string, id: string): Limit | undefined =>
      quotas.limitsOf({ principal: `User:${name}` }, id)?.producer_byte_rate
    const own = limitOf('alice', 'app')
    assert.equal(own?.perMs, i + 1)
    assert.equal(limitOf('alice', 'other')?.meterKey === own?.meterKey, clientId === undefined)
    assert.equal(limitOf('bob', 'app')?.meterKey === own?.meterKey, user === undefined)
  }
})

test('each key has its own entity, and a client of none has no limits', () => {
  const quotas = quotasOf([
    { user: 'alice', producerByteRate: 1000 },
    { user: 'CN=carol', producerByteRate: 5000 },
    { clientId: 'app', producerByteRate: 2000, consumerByteRate: 3000 },
  ])
  const limits = Object.values(quotas.limitsOf(ALICE, 'app') ?? {})
  assert.deepEqual(
    limits.map(({ perMs }) => perMs),
    [1, 3],
  )
  assert.equal(quotas.limitsOf({ principal: 'User:bob' }, 'other'), undefined)
  const principal = principalOf(['User:CN=carol', 'User:another spelling'])
  assert.equal(quotas.limitsOf({ principal }, 'app')?.producer_byte_rate?.perMs, 5)
})

test('without quotas, nothing of a client is looked at', () => {
  const untouchable = {
    get principal(): string {
      return assert.fail('the principal was read')
    },
  }
  assert.equal(quotasOf([]).limitsOf(untouchable, 'app'), undefined)
})

test('a flood of ids drops the meters that are not in use', () => {
  const quotas = quotasOf([{ clientId: EACH, producerByteRate: 1000 }])
  const [busy, gone] = ['busy', 'gone'].map(
    id => quotas.limitsOf(ALICE, id)?.producer_byte_rate as Limit,
  )
  for (const limit of [busy, gone]) assert.equal(quotas.use(limit, 15_000, 0), 5000)
  for (let i = 0; i < METERS_MAX; i++) {
    quotas.use({ ...gone, meterKey: String(i) }, 1, 0)
    if (i % 1000 === 0) quotas.use(busy, 0, 0)
  }
  assert.deepEqual([quotas.use(busy, 0, 0), quotas.use(gone, 0, 0)], [5000, -10_000])
})

test('a client that does not wait piles up no endless debt', () => {
  const meter = new Meter(300_000)
  const waits = Array.from({ length: 100 }, () => meter.add(100_000, 1, 0))
  assert.deepEqual([waits[0], waits[99]], [90_000, 400_000])
})

test('throttled clients beyond the limit share a label, until others have been quiet', () => {
  const throttles = new Throttles()
  const add = (clientId: string, now: number): void => throttles.add('q', '', clientId, 5, now)
  const countOf = (id: string): unknown =>
    throttles.all().find(one => one.clientId === id)?.requests
  add('x'.repeat(30_000), 0)
  assert.equal(countOf('x'.repeat(256)), 1)
  for (let i = 1; i < THROTTLED_MAX + 3; i++) add(`id-${i}`, 0)
  add('id-1', 1)
  assert.deepEqual([countOf('(other)'), countOf('id-1')], [3, 2])
  add('late', 3_600_000)
  assert.deepEqual([countOf('late'), throttles.all().length], [1, THROTTLED_MAX + 1])
})
