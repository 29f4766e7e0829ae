/**
 * Goal: a wrong argument is named, and a config file's topics mean what is written there.
 * Method: calls that are wrong in one place each; configs as people write them.
 * @slow
 */
import assert from 'node:assert/strict'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { snippetsOf } from '../../../test/programs/docs/snippets.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Broker, type BrokerOptions } from '../../src/index.ts'
import { commandOptions } from '../../src/options/command-options.ts'
import { NO_LOGGER } from '../log/storage.ts'

const broker = await Broker.start()
const directory = await temporaryDirectory()
after(() => Promise.all([broker.close(), rm(directory, { recursive: true })]))

const start = (topics: unknown) => () => Broker.start({ topics } as BrokerOptions)
const produce = (records: unknown) => () => broker.produce('topic', records as never)
const records = (options: unknown) => () => broker.records('topic', options as never)
const fault = (options: unknown) => async () => broker.fault(options as never)
const many = (count: number): object[] => Array(count).fill({})

const WRONG: readonly [call: () => Promise<unknown>, message: RegExp][] = [
  [start(['orders']), /^topics must be an object, not an array$/],
  [start({ 'a b': {} }), /^topics\.a b: the name of a topic has 1 to 249 characters/],
  [start({ a: 3 }), /^topics\.a must be an object, not 3$/],
  [
    start({ a: { partition: 3 } }),
    /^unknown field partition in topics\.a; did you mean partitions/,
  ],
  [start({ a: { partitions: 0 } }), /^topics\.a\.partitions must be .* 1 to 100000, not 0$/],
  [start({ a: { configs: { retention: 1 } } }), /^topics\.a\.configs: retention is no config/],
  [start({ a: { configs: { 'retention.ms': 'x' } } }), /: retention\.ms cannot be "x"$/],
  [start({ a: { records: [{ partition: 1 }] } }), /^topics\.a\.records\[0\]\.partition is 1, but/],
  [start({ ...many(1001) }), /^topics has 1001 topics, and may have 1000$/],
  [() => broker.produce(undefined as never, []), /^topic must be a name.*, not undefined$/],
  [() => broker.produce('..', []), /^topic: the name of a topic/],
  [produce({ value: 'a' }), /^records must be an array, not an object$/],
  [produce(['a']), /^records\[0\] must be an object, not a string$/],
  [produce(Array(1)), /^records\[0\] must be an object, not undefined$/],
  [produce([{ vaule: 'a' }]), /^unknown field vaule in records\[0\]; did you mean value/],
  [
    produce([{}, { value: {} }]),
    /^records\[1\]\.value must be text, bytes or null, not an object$/,
  ],
  [produce([{ key: 7 }]), /^records\[0\]\.key must be text, bytes or null, not 7$/],
  [produce([{ headers: [['a', 'b']] }]), /^records\[0\]\.headers must be an object, not an array$/],
  [produce([{ headers: { a: 1 } }]), /^records\[0\]\.headers\.a must be text, .*, not 1$/],
  [
    produce([{ timestamp: 5n }]),
    /^records\[0\]\.timestamp must be an integer .*, not the BigInt 5n$/,
  ],
  [produce([{ timestamp: new Date('x') }]), /^records\[0\]\.timestamp must be .*, not NaN$/],
  [produce([{ partition: -1 }]), /^records\[0\]\.partition must be an integer from 0 .*, not -1$/],
  [produce(many(100_001)), /^records has 100001 records, and may have 100000$/],
  [produce([{ value: Buffer.alloc(100 * 2 ** 20 + 1) }]), /^records may have 104857600 bytes/],
  [records(2), /^options must be an object, not 2$/],
  [records({ timeout: 1 }), /^unknown field timeout in options; did you mean timeoutMs/],
  [records({ count: -1 }), /^count must be an integer from 0 /],
  [records({ from: '0' }), /^from must be an integer .*, not "0"$/],
  [records({ encoding: 'hex' }), /^encoding must be one of utf8, not "hex"$/],
  [records({ uncommitted: 1 }), /^uncommitted must be a boolean, not 1$/],
  [records({ timeoutMs: Infinity }), /^timeoutMs must be .* to 2147483647, not Infinity$/],
  [() => broker.consumed('', 'topic'), /^group must be a name.*, not ""$/],
  [() => broker.consumed('g'.repeat(1025), 'topic'), /^group may have 1024 bytes$/],
  [() => broker.advanceTime(-1), /^ms must be an integer from 0 to 31536000000000, not -1$/],
  [() => broker.advanceTime('1s' as never), /^ms must be an integer .*, not "1s"$/],
  [fault(undefined), /^options must be an object, not undefined$/],
  [fault({ api: 'Produce' }), /^a fault must have one of error, drop, delayMs, until; .* none$/],
  [fault({ drop: 'answer', delayMs: 1 }), /; this one has drop and delayMs$/],
  [fault({ api: 'produce', delayMs: 1 }), /^api must be one of Produce, Fetch, .*, not "produce"$/],
  [fault({ error: 'NONE' }), /^error must be one of .*NOT_LEADER_OR_FOLLOWER.*, not "NONE"$/],
  [fault({ error: 0 }), /^error is 0, which stands for no error$/],
  [fault({ error: 40_000 }), /^error must be an integer from -1 to 32767, not 40000$/],
  [fault({ drop: true }), /^drop must be one of request, answer, not true$/],
  [fault({ until: () => {} }), /^until must be a promise, not a function$/],
  [fault({ delayMs: 1, after: true }), /^after goes only with error$/],
  [fault({ delayMs: 1, times: 0 }), /^times must be an integer from 1 .*, not 0$/],
  [fault({ api: 'Heartbeat', topic: 'a', delayMs: 1 }), /^requests of Heartbeat name no topic/],
  [fault({ api: 'Fetch', group: 'a', delayMs: 1 }), /^requests of Fetch name no group/],
]

for (const [call, message] of WRONG) {
  test(`refused: ${message.source}`, async () => {
    await assert.rejects(call(), { name: 'MetastoreError', code: 'INVALID_REQUEST', message })
  })
}

test('a broker has a thousand faults at most', () => {
  const faults = many(1000).map(() => broker.fault({ delayMs: 1 }))
  assert.throws(() => broker.fault({ delayMs: 1 }), /may have 1000 faults at a time/)
  for (const { end } of faults) end()
  broker.fault({ delayMs: 1 }).end()
})

async function optionsOf(text: string): Promise<BrokerOptions> {
  const config = join(directory, 'broker.yaml')
  await writeFile(config, text)
  return await commandOptions({ config, dataDir: directory, port: 0 }, NO_LOGGER, assert.fail)
}

test('a broker starts with the config in docs/broker/testing.md', async () => {
  const page = await readFile(join(import.meta.dirname, '../../../../docs/broker/testing.md'))
  const [{ code }] = snippetsOf(String(page)).filter(({ language }) => language === 'yaml')
  const options = await optionsOf(code)
  assert.deepEqual(options.topics?.orders.configs, { 'retention.ms': 3_600_000 })
  await using configured = await Broker.start(options)
  const orders = await configured.records('orders', { encoding: 'utf8' })
  assert.deepEqual(orders.map(({ key, value, headers }) => [key, value, headers]).sort(), [
    ['007', 'tea', { source: 'menu' }],
    ['table 2', '{"order": "coffee"}', {}],
  ])
  assert.deepEqual(await configured.records('bills'), [])
})

test('keys, values and headers in a config are taken letter by letter', async () => {
  for (const [written, meant] of [
    ...['42', '1.50', '600.000', '0x1F', 'yes', 'True', '$HOME', '5 s'].map(text => [text, text]),
    ['"null"', 'null'],
    ['null', null],
    ['""', ''],
    ['" a "', ' a '],
    [`'{"$ref": "{{x}}"}'`, '{"$ref": "{{x}}"}'],
  ]) {
    const headers = `{ waitMs: ${written}, aFile: [${written}] }`
    const record = `{ key: ${written}, value: ${written}, headers: ${headers} }`
    const { topics } = await optionsOf(`topics: { a.b: { records: [${record}] } }`)
    assert.deepEqual(topics?.['a.b'].records, [
      { key: meant, value: meant, headers: { waitMs: meant, aFile: [meant] } },
    ])
  }
})

test('a config has no faults and no clock, and its wrong records have a line', async () => {
  for (const field of ['fault', 'faults', 'advanceTime']) {
    await assert.rejects(optionsOf(`${field}: 1`), /line 1: unknown field/)
  }
  const config = 'topics:\n  a:\n    records:\n      - value: a\n      - value: { b: 1 }\n'
  await assert.rejects(optionsOf(config), /line 5: topics\.a\.records\[1\]\.value must be text/)
})
