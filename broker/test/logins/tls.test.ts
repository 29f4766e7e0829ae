/**
 * Goal: TLS carries records whole, refuses clients without a good certificate, and takes new ones.
 * Method: Node's client against brokers with certificates of two authorities.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { Duplex } from 'node:stream'
import { after, test } from 'node:test'
import nodeTls, { type ConnectionOptions, connect, createServer, type TLSSocket } from 'node:tls'
import { Broker } from '../../src/index.ts'
import { readingInto } from '../../src/network/direct-socket.ts'
import { slicedWriter } from '../../src/network/sliced-writer.ts'
import { batchBytes } from '../batches.ts'
import { Scrape } from '../metrics/scrape.ts'
import { type Login, tlsOf } from '../support/login.ts'
import { WireClient } from '../support/wire-client.ts'
import { fetchFrom, produceBatch } from '../support/wire-records.ts'
import { CERTIFICATES, newCertificates } from './certificates.ts'
import { CLIENT_SUBJECT } from './openssl.ts'
import { expectOpen, expectServed, sasl, USERS, watchFailures } from './support.ts'

const { caFile, client: own } = CERTIFICATES
const OTHER = newCertificates()
const PARTITIONS = 8
const mutual = { ...CERTIFICATES.broker, caFile }
const broker = await Broker.start({
  listeners: [
    { tls: CERTIFICATES.broker },
    { name: 'mutual', tls: mutual },
    { tls: mutual, sasl: ['PLAIN'] },
  ],
  users: USERS,
  topics: { large: { partitions: PARTITIONS } },
})
after(() => broker.close())

function dial(address: string, options: ConnectionOptions): TLSSocket {
  const port = Number(address.split(':')[1])
  return connect({ host: '127.0.0.1', port, ...tlsOf({ caFile }), ...options })
}

test('batches of all sizes arrive and come back whole, many at a time', async () => {
  const sizes = [1, 900_000, 16_000, 4096, 300_000, 17_000, 262_144, 65_536]
  const run = async (partition: number): Promise<Buffer[]> => {
    using client = await WireClient.connect(broker.address, { caFile })
    const batches = sizes.map(size => batchBytes({ value: randomBytes(size + partition) }))
    const sending = batches.map(batch => produceBatch(client, 'large', partition, batch))
    const offsets = (await Promise.all(sending)).map(({ baseOffset }) => baseOffset)
    assert.deepEqual(offsets, [...sizes.keys()])
    return batches
  }
  const sent = await Promise.all(Array.from({ length: PARTITIONS }, (_, i) => run(i)))
  using reader = await WireClient.connect(broker.address, { caFile })
  const check = async (offset: number): Promise<void> => {
    const answers = await fetchFrom(reader, 'large', Array(PARTITIONS).fill(offset), 0)
    assert.equal(answers.length, PARTITIONS)
    for (const { partitionIndex, records } of answers) {
      // The broker sets the offset and the epoch, before the checksum.
      const batch = sent[partitionIndex][offset]
      assert.ok(batch.subarray(17).equals(records[0].subarray(17, batch.length)))
    }
  }
  await Promise.all(sizes.map((_, offset) => check(offset)))
  await Scrape.when(broker, scrape => scrape.sum('memory_bytes', { share: 'answers' }) === 0)
})

test('TLS decrypts straight into the memory that the broker names', async () => {
  const server = createServer({ ...tlsOf({ caFile, ...CERTIFICATES.broker }) })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = dial(`:${(server.address() as AddressInfo).port}`, {})
  const [accepted] = await once(server, 'secureConnection')
  const [sent, received] = [randomBytes(100_000), Buffer.alloc(100_001)]
  let filled = 0
  const socket = readingInto(accepted, {
    room: () => received.subarray(filled),
    onRead(sizeBytes) {
      filled += sizeBytes
    },
  })
  client.end(sent).resume()
  await once(socket, 'close')
  await once(server.close(), 'close')
  assert.ok(sent.equals(received.subarray(0, filled)))
})

test('a large answer reaches TLS in slices, each when the last is sent', async () => {
  const writes: Buffer[] = []
  const socket = new Duplex({
    writev(chunks, done) {
      writes.push(Buffer.concat(chunks.map(({ chunk }) => chunk)))
      assert.ok(socket.writableLength <= 128 * 1024)
      setImmediate(done)
    },
  })
  const chunks = [100, 200, 300_000, 20, 70_000].map(size => randomBytes(size))
  const writer = slicedWriter(socket as TLSSocket)
  writer.cork()
  for (const chunk of chunks) writer.write(chunk)
  await once(writer.end(), 'finish')
  const sizes = writes.map(({ length }) => length)
  assert.deepEqual(sizes, [300, 131_072, 131_072, 37_876, 70_000])
  assert.ok(Buffer.concat(writes).equals(Buffer.concat(chunks)))
})

test('the broker prefers AES-128, takes other ciphers, and adds none to those of Node', async t => {
  const cipherOf = async (address: string, options: ConnectionOptions = {}) => {
    const socket = dial(address, options)
    await once(socket, 'secureConnect')
    const { name } = socket.getCipher()
    socket.destroy()
    return name
  }
  const [fast, strong] = ['TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384']
  assert.equal(await cipherOf(broker.address), fast)
  assert.equal(await cipherOf(broker.address, { ciphers: strong }), strong)
  const { DEFAULT_CIPHERS } = nodeTls
  t.after(() => Object.assign(nodeTls, { DEFAULT_CIPHERS }))
  Object.assign(nodeTls, { DEFAULT_CIPHERS: strong })
  await using strict = await Broker.start({ listeners: [{ tls: CERTIFICATES.broker }] })
  assert.equal(await cipherOf(strict.address, { ciphers: `${fast}:${strong}` }), strong)
})

test('with ca, only a certificate of that authority is let in, also beside SASL', async () => {
  for (const [name, more] of [
    ['mutual', {}],
    ['SASL_SSL', { sasl: sasl('PLAIN') }],
  ] as const) {
    const address = broker.addressOf(name)
    await expectServed(address, { caFile, ...own, ...more })
    const failures = await watchFailures(broker)
    for (const wrong of [{}, OTHER.client]) {
      await assert.rejects(expectServed(address, { caFile, ...wrong, ...more }))
    }
    await Scrape.when(broker, scrape => scrape.sum('connections') === 0)
    assert.deepEqual(await failures(), { tls: 2 })
  }
  await assert.rejects(expectServed(broker.addressOf('SASL_SSL'), { caFile, ...own }), /closed/)
})

test("the principal is the login, or else the certificate's subject, or else nobody", async () => {
  const cases: [listener: string, login: Login, principal: string][] = [
    ['SSL', { caFile, ...own }, 'User:ANONYMOUS'],
    ['mutual', { caFile, ...own }, `User:${CLIENT_SUBJECT}`],
    ['SASL_SSL', { caFile, ...own, sasl: sasl('PLAIN') }, 'User:alice'],
  ]
  const listeners = [
    { tls: CERTIFICATES.broker },
    { name: 'mutual', tls: mutual },
    { tls: mutual, sasl: ['PLAIN'] as const },
  ]
  for (const [, , superUser] of cases) {
    const acls = { superUsers: [superUser] }
    await using guarded = await Broker.start({ listeners, users: USERS, acls })
    for (const [listener, login, principal] of cases) {
      using client = await WireClient.connect(guarded.addressOf(listener), login)
      const { errorCode } = await client.call('DescribeUserScramCredentials', 0, { users: null })
      assert.equal(errorCode === 0, principal === superUser, `${principal} for ${superUser}`)
    }
  }
})

test('TLS 1.2 works and cannot be renegotiated; 1.1 does not work', async () => {
  const old = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'ALL:@SECLEVEL=0' } as const
  await assert.rejects(once(dial(broker.address, old), 'secureConnect'), /protocol version/)
  const socket = dial(broker.address, { maxVersion: 'TLSv1.2' })
  await once(socket, 'secureConnect')
  // The broker may reset the connection.
  socket.on('error', () => {}).resume()
  socket.renegotiate({}, () => {})
  await new Promise(resolve => socket.once('close', resolve))
})

test('a resumed session keeps the certificate of its client', async () => {
  const first = dial(broker.addressOf('mutual'), { ...tlsOf({ caFile, ...own }) })
  const [session] = await once(first, 'session')
  first.destroy()
  const second = dial(broker.addressOf('mutual'), { session })
  await once(second, 'secureConnect')
  assert.ok(second.isSessionReused())
  second.write(Buffer.from('0000000a00100000000000010000', 'hex'))
  const [answer] = await once(second, 'data')
  second.destroy()
  assert.equal(answer.readInt32BE(4), 1)
})

test('new certificates serve new connections; with a bad one all listeners keep theirs', async () => {
  const live = newCertificates()
  const oldCaFile = `${live.caFile}.old`
  copyFileSync(live.caFile, oldCaFile)
  const tls = { key: readFileSync(mutual.keyFile), cert: readFileSync(mutual.certFile, 'utf8') }
  await using renewed = await Broker.start({
    listeners: [{ tls: live.broker }, { name: 'texts', tls }],
  })
  using before = await WireClient.connect(renewed.address, { caFile: oldCaFile })

  copyFileSync(OTHER.broker.certFile, live.broker.certFile)
  assert.throws(() => renewed.reloadCertificates(), /listeners\[0\]\.tls has a key that does not/)
  copyFileSync(OTHER.broker.keyFile, live.broker.keyFile)
  const refused = [
    [{ texts: mutual }, /ca can be added or removed only by a restart/],
    [{ texts: { ...OTHER.broker, keyFile: caFile } }, /keyFile has no private key/],
    [{ SLL: OTHER.broker }, /there is no listener SLL with tls/],
  ] as const
  for (const [given, message] of refused) {
    assert.throws(() => renewed.reloadCertificates(given), { code: 'INVALID_REQUEST', message })
  }
  await expectServed(renewed.address, { caFile: oldCaFile })

  renewed.reloadCertificates({ texts: OTHER.broker })
  for (const name of ['SSL', 'texts']) {
    await expectServed(renewed.addressOf(name), { caFile: OTHER.caFile })
  }
  await assert.rejects(expectServed(renewed.address, { caFile: oldCaFile }))
  await expectOpen(before)
})

test('a start names the part of tls that cannot be used', async () => {
  const empty = `${OTHER.caFile}.empty`
  writeFileSync(empty, '')
  for (const [wrong, message] of [
    [{ caFile: empty }, /^listeners\[0\]\.tls\.caFile has no certificate/],
    [{ certFile: mutual.keyFile }, /^listeners\[0\]\.tls\.certFile has no certificate/],
    [{ keyFile: `${empty}.none` }, /^listeners\[0\]\.tls\.keyFile: no such file/],
    [{ keyFile: own.keyFile }, /^listeners\[0\]\.tls has a key that does not belong/],
  ] as const) {
    const starting = Broker.start({ listeners: [{ tls: { ...mutual, ...wrong } }] })
    await assert.rejects(starting, { code: 'INVALID_REQUEST', message })
  }
})
