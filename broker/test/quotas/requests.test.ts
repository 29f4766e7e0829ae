/**
 * Goal: quotas are set and read as in Kafka, and a bad one changes nothing.
 * Method: requests over the wire; the option and the row by themselves.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { checkOptions } from '../../src/options/broker-options.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { keyOf, QUOTAS, QUOTAS_MAX } from '../../src/quotas/quota.ts'
import { call } from '../support/kit.ts'
import { type Alteration, alter, change, described, entityOf } from './support.ts'

const ALICE = entityOf('alice')
const RATE = { producer_byte_rate: 1000 }

test('values are set, changed and removed one by one; a trial changes none', async () => {
  await using broker = await Broker.start()
  const { address } = broker
  await alter(address, change(ALICE, { ...RATE, request_percentage: 12.5 }))
  await alter(address, change(ALICE, { producer_byte_rate: null, consumer_byte_rate: 7 }))
  const entries = [change(ALICE, RATE), change(entityOf('bob'), { producer_byte_rate: 0 })]
  const trial = await call(address, 'AlterClientQuotas', 0, { entries, validateOnly: true })
  assert.deepEqual(
    trial.entries.map(({ errorCode }) => errorCode),
    [ERROR.NONE, ERROR.INVALID_REQUEST],
  )
  const left = ['user=alice: request_percentage=12.5 consumer_byte_rate=7']
  assert.deepEqual(await described(address), left)
  await alter(address, change(ALICE, { request_percentage: null, consumer_byte_rate: null }))
  assert.deepEqual(await described(address), [])
})

test('filters go by name, default and type, and a strict one by all parts', async () => {
  await using broker = await Broker.start()
  const all = [ALICE, entityOf(null), entityOf('alice', 'app'), entityOf(undefined, null)]
  await alter(broker.address, ...all.map(entity => change(entity, RATE)))
  const found = async (matchType: number, match: string | null, strict: boolean) => {
    const components = [{ entityType: 'user', matchType, match }]
    return (await described(broker.address, { components, strict })).map(one => one.split(':')[0])
  }
  assert.deepEqual(await found(0, 'alice', false), ['user=alice client-id=app', 'user=alice'])
  assert.deepEqual(await found(0, 'alice', true), ['user=alice'])
  assert.deepEqual(await found(1, null, false), ['user=null'])
  assert.deepEqual(await found(2, null, true), ['user=alice', 'user=null'])
  assert.deepEqual(await described(broker.address, { strict: true }), [])
})

test('a bad quota gets its cause, and nothing of its entity changes', async () => {
  await using broker = await Broker.start()
  const { address } = broker
  await alter(address, change(ALICE, RATE))
  const beside = (values: Record<string, number>): Alteration[] => [
    change(ALICE, { producer_byte_rate: 5, ...values }),
  ]
  const { ops } = change(ALICE, { producer_byte_rate: 5 })
  const pair = entityOf('alice', 'app')
  const cases: [Alteration[], RegExp][] = [
    ...[0, -1, 1.5, Number.NaN, Infinity, 1e19].map((value): [Alteration[], RegExp] => [
      beside({ consumer_byte_rate: value }),
      /^consumer_byte_rate must be a whole number/,
    ]),
    [beside({ request_percentage: 0 }), /must be a number above 0, not 0/],
    [beside({ request_percentage: Number.NaN }), /must be a number above 0, not NaN/],
    [beside({ controller_mutation_rate: 1 }), /not "controller_mutation_rate"/],
    [beside({ ['x'.repeat(32_767)]: 1 }), /the quotas are producer_byte_rate, /],
    [[{ entity: ALICE, ops: [...ops, ...ops] }], /more than once for this entity/],
    [[change(pair, RATE), change(pair.toReversed(), RATE)], /an entity only once/],
    [[change([], RATE)], /needs a user, a client-id, or both/],
    [[change([...ALICE, ...entityOf('bob')], RATE)], /names its user more than once/],
    [[change([{ entityType: 'ip', entityName: null }], RATE)], /not "ip"/],
    [[change(entityOf(''), RATE)], /1 to 1024 bytes/],
    [[change(entityOf('alice', 'é'.repeat(513)), RATE)], /client-id must have 1 to 1024 bytes/],
  ]
  for (const [entries, cause] of cases) {
    const [result] = (await call(address, 'AlterClientQuotas', 1, { entries })).entries
    assert.equal(result.errorCode, ERROR.INVALID_REQUEST, String(cause))
    assert.match(result.errorMessage ?? '', cause)
  }
  assert.deepEqual(await described(address), ['user=alice: producer_byte_rate=1000'])

  const entries = [change(entityOf(''), RATE), change(entityOf('bob'), RATE)]
  await call(address, 'AlterClientQuotas', 1, { entries })
  assert.equal((await described(address)).length, 2)
})

test('a request and a cluster have a limit of entities', async () => {
  await using broker = await Broker.start()
  const users = (from: number, length: number): Alteration[] =>
    Array.from({ length }, (_, i) => change(entityOf(`user-${from + i}`), RATE))
  const messagesOf = async (entries: Alteration[]): Promise<unknown[]> => {
    const answer = await call(broker.address, 'AlterClientQuotas', 1, { entries })
    return [...new Set(answer.entries.map(({ errorMessage }) => errorMessage))]
  }
  assert.deepEqual(await messagesOf(users(0, 1001)), ['a request changes at most 1000 entities'])
  for (let at = 0; at < QUOTAS_MAX; at += 1000) await alter(broker.address, ...users(at, 1000))
  const full = 'at most 10000 entities have quotas'
  assert.deepEqual(await messagesOf(users(QUOTAS_MAX - 1, 2)), [null, full])
  const removal = change(entityOf('user-0'), { producer_byte_rate: null })
  assert.deepEqual(await messagesOf([removal, ...users(QUOTAS_MAX, 2)]), [null, full])
})

test('a stored value overrules that of the config, which cannot be removed', async () => {
  const quotas = [{ user: '<default>', producerByteRate: 10, consumerByteRate: 20 }]
  await using broker = await Broker.start({ quotas })
  const { address } = broker
  await alter(address, change(entityOf(null), RATE))
  const joined = ['user=null: producer_byte_rate=1000 consumer_byte_rate=20']
  assert.deepEqual(await described(address), joined)
  const entries = [change(entityOf(null), { producer_byte_rate: null })]
  await alter(address, ...entries)
  const again = await call(address, 'AlterClientQuotas', 1, { entries })
  assert.match(again.entries[0].errorMessage ?? '', /comes from the broker's option quotas/)
  const given = ['user=null: producer_byte_rate=10 consumer_byte_rate=20']
  assert.deepEqual(await described(address), given)
})

test('a bad quota in the config is refused by its field', () => {
  const good = { user: 'alice', producerByteRate: 1 }
  const cases: [unknown, RegExp][] = [
    [good, /^quotas must be an array/],
    [[null], /^quotas\[0\] must be an object/],
    [[{ producerByteRate: 1 }], /^quotas\[0\] needs a user or a clientId/],
    [[{ user: 'alice' }], /^quotas\[0\] needs one of producerByteRate, /],
    [[{ user: 'alice', producer_byte_rate: 1 }], /unknown field producer_byte_rate/],
    [[{ ...good, user: 'User:alice' }], /^quotas\[0\]\.user must be the name alone/],
    [[{ ...good, user: '*' }], /or "<default>" for each/],
    [[{ ...good, clientId: '<Default>' }], /or "<default>" for each/],
    [[{ ...good, clientId: null }], /^quotas\[0\]\.clientId must be a name/],
    [[{ ...good, consumerByteRate: 0.5 }], /^quotas\[0\]\.consumerByteRate must be a whole/],
    [[{ ...good, requestPercentage: '5' }], /^quotas\[0\]\.requestPercentage must be a number/],
    [[good, { ...good }], /^quotas\[1\] is for the same clients as quotas\[0\]/],
  ]
  for (const [quotas, message] of cases) {
    assert.throws(() => checkOptions({ quotas } as never), { code: 'INVALID_REQUEST', message })
  }
})

test('the row and its key have their golden bytes', () => {
  const hex = (text: string): string => Buffer.from(text).toString('hex')
  const golden = [
    ...['01', '03', `05${hex('user')}`, `06${hex('alice')}`, '00'],
    ...[`0a${hex('client-id')}`, '00', '00'],
    ...['02', `13${hex('producer_byte_rate')}`, '408f400000000000', '00', '00'],
  ].join('')
  const entity = entityOf('alice', null)
  const quota = { entity, values: [{ key: 'producer_byte_rate', value: 1000 }] }
  assert.equal(Buffer.from(QUOTAS.format.encode(quota)).toString('hex'), golden)
  assert.deepEqual(QUOTAS.format.decode(Buffer.from(golden, 'hex')), quota)
  assert.equal(
    QUOTAS.prefix + keyOf(entity),
    'quota/7d15097bf8c4a4c70aafd6d0b905c35c215ac13e18beee3ba526a4e02dece50c',
  )
  const newer = Buffer.from(`02${golden.slice(2)}`, 'hex')
  assert.throws(() => QUOTAS.format.decode(newer), { code: 'NEWER_FORMAT' })
})
