/**
 * Goal: what is wrong in the options of a broker is named, and a secret in a wrong place is not told.
 * Method: options that are wrong in one place each.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BrokerOptions, checkOptions } from '../src/options/broker-options.ts'

const WRONG: readonly [options: unknown, message: RegExp][] = [
  [null, /^options must be an object, not null$/],
  [[], /^options must be an object, not an array$/],
  [{ partitons: 1 }, /^unknown field partitons in options; did you mean partitions\?$/],
  [{ prot: 1 }, /^unknown field prot in options; there are metastore, source, listen, advertise, /],
  [{ metastore: 'secret' }, /^metastore must be an object, not a string$/],
  [{ metastore: null }, /^metastore must be an object, not null$/],
  [{ listen: 'secret' }, /^listen must be an object, not a string$/],
  [{ listen: { hots: 'secret' } }, /^unknown field hots in listen; did you mean host\?$/],
  [{ listen: { host: '' } }, /^listen\.host must be a name or address, not ""$/],
  [{ listen: { port: 65_536 } }, /^listen\.port must be an integer from 0 to 65535, not 65536$/],
  [{ listen: { port: '9092' } }, /^listen\.port must be an integer .*, not "9092"$/],
  [{ advertise: {} }, /^advertise\.host must be a name or address, not undefined$/],
  [{ advertise: { host: 'x', port: 0 } }, /^advertise\.port must be an integer from 1 .*, not 0$/],
  [{ autoCreateTopics: 'no' }, /^autoCreateTopics must be a boolean, not "no"$/],
  [{ partitions: 0 }, /^partitions must be an integer from 1 to .*, not 0$/],
  [{ partitions: null }, /^partitions must be an integer .*, not null$/],
  [{ uploadIntervalMs: 2 ** 31 }, /^uploadIntervalMs must be .* to 2147483647, not 2147483648$/],
  [{ objectBatchesMax: 0 }, /^objectBatchesMax must be an integer from 1 to .*, not 0$/],
  [{ memoryBytesMax: 512 }, /^memoryBytesMax must be an integer from 67108864 to .*, not 512$/],
  [{ cacheBytesMax: -1 }, /^cacheBytesMax must be an integer from 0 to .*, not -1$/],
  [{ readCacheBytesMax: -1 }, /^readCacheBytesMax must be an integer from 0 to .*, not -1$/],
  [{ closeTimeoutMs: 0 }, /^closeTimeoutMs must be an integer from 1 to .*, not 0$/],
  [{ requestBytesMax: 1.5 }, /^requestBytesMax must be an integer from 1024 to .*, not 1\.5$/],
  [{ groupSessionMs: { min: [] } }, /^groupSessionMs\.min must be an integer .*, not an array$/],
  [{ groupSessionMs: { max: 5 } }, /^groupSessionMs\.min is 6000, and .*max is only 5$/],
  [{ logger: { info() {} } }, /^logger has no method debug$/],
]

for (const [options, message] of WRONG) {
  test(`refused: ${message.source}`, () => {
    const check = (): unknown => checkOptions(options as BrokerOptions)
    assert.throws(check, { name: 'MetastoreError', code: 'INVALID_REQUEST', message })
  })
}

test('the read cache follows cacheBytesMax, within bounds', () => {
  const mibOf = (mib: number): number =>
    checkOptions({ cacheBytesMax: mib * 2 ** 20 }).readCacheBytesMax / 2 ** 20
  assert.deepEqual([0, 100, 256, 4096].map(mibOf), [32, 50, 128, 128])
})

test('the shares add up to memoryBytesMax, and options overrule theirs', () => {
  for (const memoryBytesMax of [2 ** 26, 2 ** 30, 2 ** 34]) {
    const sum = Object.values(checkOptions({ memoryBytesMax }).memory).reduce((a, b) => a + b)
    assert.equal(sum, memoryBytesMax)
  }
  const usual = checkOptions({})
  assert.deepEqual(
    [usual.cacheBytesMax, usual.pendingBytesMax, usual.requestBytesMax, usual.connectionsMax],
    [2 ** 28, 2 ** 27, 100 * 2 ** 20, 10_000],
  )
  const { memory } = checkOptions({ cacheBytesMax: 1, readCacheBytesMax: 2, pendingBytesMax: 3 })
  const overruled = { tailCacheBytes: 1, readCacheBytes: 2, produceBytes: 3, answerBytes: 3 }
  assert.deepEqual(memory, { ...usual.memory, ...overruled })
})

test('an option that is undefined has its default', () => {
  const options: unknown = { partitions: undefined, listen: { port: undefined }, other: undefined }
  assert.deepEqual(checkOptions(options as BrokerOptions), checkOptions({}))
})

test('by default, an object fits four times into the room for unanswered requests', () => {
  const mib = 1024 * 1024
  const objectMib = (options: object) => checkOptions(options).objectBytesMax / mib
  assert.deepEqual(
    [64, 128, 256, 4096].map(limit => objectMib({ memoryBytesMax: limit * mib })),
    [2, 4, 8, 8],
  )
  assert.equal(objectMib({ pendingBytesMax: 1 }), 1)
  assert.equal(objectMib({ pendingBytesMax: 1, objectBytesMax: 16 * mib }), 16)
})
