/**
 * Goal: what is wrong in the options of a broker is named, and a secret in a wrong place is not told.
 * Method: options that are wrong in one place each.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BrokerOptions, checkOptions } from '../src/options.ts'

const WRONG: readonly [options: unknown, message: RegExp][] = [
  [null, /^options must be an object, not null$/],
  [[], /^options must be an object, not an array$/],
  [{ prot: 1 }, /^unknown field prot in options; there are metastore, source, listen, advertise, /],
  [{ metastore: 'secret' }, /^metastore must be an object, not text$/],
  [{ metastore: null }, /^metastore must be an object, not null$/],
  [{ listen: 'secret' }, /^listen must be an object, not text$/],
  [{ listen: { hots: 'secret' } }, /^unknown field hots in listen; there are host, port$/],
  [{ listen: { host: '' } }, /^listen\.host must be a name or address, not ""$/],
  [{ listen: { port: 65_536 } }, /^listen\.port must be an integer from 0 to 65535, not 65536$/],
  [{ listen: { port: '9092' } }, /^listen\.port must be an integer .*, not "9092"$/],
  [{ advertise: {} }, /^advertise\.host must be a name or address, not undefined$/],
  [{ advertise: { host: 'x', port: 0 } }, /^advertise\.port must be an integer from 1 .*, not 0$/],
  [{ autoCreateTopics: 'no' }, /^autoCreateTopics must be true or false, not "no"$/],
  [{ partitions: 0 }, /^partitions must be an integer from 1 to .*, not 0$/],
  [{ partitions: null }, /^partitions must be an integer .*, not null$/],
  [{ uploadIntervalMs: 2 ** 31 }, /^uploadIntervalMs must be .* to 2147483647, not 2147483648$/],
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

test('an option that is undefined has its default', () => {
  const options: unknown = { partitions: undefined, listen: { port: undefined }, other: undefined }
  assert.deepEqual(checkOptions(options as BrokerOptions), checkOptions({}))
})
