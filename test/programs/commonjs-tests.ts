/**
 * The files that runners.ts gives to Jest without any flag: tests in CommonJS of all that the
 * packages load late, and one in TypeScript for ts-jest.
 */

/** Needs a WaymarkLevel of data format 1 in `old/level`. */
const LATE_TEST = `
  const { once } = require('node:events')
  const { connect, createServer } = require('node:net')
  const { MetastoreError } = require('waymark')
  const { Broker } = require('waymark/broker')
  const { WaymarkLevel } = require('waymark/level')

  test('waymark/level migrates a store, and throws the errors of waymark', async () => {
    const db = new WaymarkLevel('old/level', { createIfMissing: false })
    expect(await db.keys().all()).toHaveLength(49)
    await db.close()
    const error = await new WaymarkLevel('bad', { workers: -1 }).open().catch(error => error)
    expect(error.cause).toBeInstanceOf(MetastoreError)
  }, 60_000)

  test('a broker has its page, its metrics and the patterns of subscriptions', async () => {
    const free = createServer().listen(0, '127.0.0.1')
    await once(free, 'listening')
    const { port } = free.address()
    await once(free.close(), 'close')
    const broker = await Broker.start({ http: { port }, topics: { tea: {} } })
    const get = async path => (await fetch('http://127.0.0.1:' + port + path)).text()
    expect(await get('/')).toContain('kafka/records')
    expect(JSON.parse(await get('/kafka/topics')).total).toBe(1)
    expect(await get('/metrics')).toContain('waymark_broker_requests_total')

    const socket = connect(Number(broker.address.split(':')[1]), '127.0.0.1')
    // ConsumerGroupHeartbeat 1 with the pattern "(", which gets INVALID_REGULAR_EXPRESSION.
    const hex = '0044 0001 00000001 ffff 00 0267 026d 00000000 00 00 00007530 01 0228 00 01 00'
    const request = Buffer.from(hex.replaceAll(' ', ''), 'hex')
    socket.write(Buffer.concat([Buffer.of(0, 0, 0, request.length), request]))
    expect((await once(socket, 'data'))[0].readInt16BE(13)).toBe(128)
    socket.destroy()
    await broker.close()
  }, 60_000)

  test('a broker takes a signed token, and refuses one of another key', async () => {
    const { generateKeyPairSync, sign } = require('node:crypto')
    const { Kafka, logLevel } = require('kafkajs')
    const [own, foreign] = [1, 2].map(() => generateKeyPairSync('rsa', { modulusLength: 2048 }))
    const keys = [own.publicKey.export({ format: 'jwk' })]
    require('node:fs').writeFileSync('keys.json', JSON.stringify({ keys }))
    const broker = await Broker.start({
      listeners: [{ sasl: ['OAUTHBEARER'] }],
      oauth: { issuer: 'a', audience: 'b', jwksFile: 'keys.json' },
    })
    const claims = { iss: 'a', aud: 'b', sub: 'alice', exp: Math.floor(Date.now() / 1000) + 600 }
    const encode = part => Buffer.from(JSON.stringify(part)).toString('base64url')
    const text = [{ alg: 'RS256' }, claims].map(encode).join('.')
    const listTopics = async ({ privateKey }) => {
      const value = text + '.' + sign('sha256', Buffer.from(text), privateKey).toString('base64url')
      const sasl = { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value }) }
      const quiet = { logLevel: logLevel.NOTHING, retry: { retries: 0 } }
      const admin = new Kafka({ brokers: [broker.address], sasl, ...quiet }).admin()
      await admin.connect()
      return admin.listTopics().finally(() => admin.disconnect())
    }
    expect(await listTopics(own)).toEqual([])
    await expect(listTopics(foreign)).rejects.toThrow()
    await broker.close()
  }, 60_000)

  test('the helpers of the commands load', async () => {
    const { bucketCommands, configReader } = require('waymark/internal')
    for (const load of [bucketCommands, configReader]) expect(await load()).not.toEqual({})
  })
`

const TYPED_TEST = `
  import { Metastore, type TopicPartition } from 'waymark'
  import { Broker, type BrokerOptions } from 'waymark/broker'
  import { LeaderlessLog } from 'waymark/leaderless'
  import { WaymarkLevel } from 'waymark/level'
  import { Broker as ByItsName } from 'waymark-broker'

  test('all entries have types', async () => {
    const options: BrokerOptions = { topics: { tea: { records: [{ value: 'a' }] } } }
    const broker: Broker = await Broker.start(options)
    const [{ value }] = await broker.records('tea', { encoding: 'utf8' })
    expect(value?.toUpperCase()).toBe('A')
    await broker.close()
    // @ts-expect-error a partition is a number
    const wrong: TopicPartition = { topicId: '', partition: '0' }
    // @ts-expect-error no such method
    expect([Metastore.opens, WaymarkLevel.opens, ByItsName.opens]).not.toContain(wrong)
    // @ts-expect-error a location is a text
    expect(() => new WaymarkLevel(7)).toThrow()
    // @ts-expect-error a log needs a store
    expect(() => new LeaderlessLog(7)).toThrow('store must be')
    // @ts-expect-error no such option
    await expect(ByItsName.start({ prot: 1 })).rejects.toThrow()
  }, 60_000)
`

export const COMMONJS_PACKAGES = ['ts-jest@29.4.15', 'typescript@5.9.3', '@types/jest@30.0.0']

/** @param moduleTest a test that is an ES module, and imports only by name */
export function commonJsFiles(moduleTest: string): Record<string, string> {
  const compilerOptions = { target: 'es2022', module: 'commonjs', strict: true }
  return {
    'required.test.js': moduleTest.replace(/import (\{.*\}) from (.*)/g, 'const $1 = require($2)'),
    'late.test.js': LATE_TEST,
    'typed.test.ts': TYPED_TEST,
    'tsconfig.json': JSON.stringify({ compilerOptions }),
  }
}
