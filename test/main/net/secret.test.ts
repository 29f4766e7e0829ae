/**
 * Goal: a secret protects all traffic between members, and the token that of the admin port:
 * without them, an attacker can neither read nor add a byte.
 * Method: transports with equal and with different secrets; a proxy between two of them that
 * records the traffic, and damages, adds and repeats bytes.
 * @slow
 */
import assert from 'node:assert/strict'
import { connect, createServer, type Socket } from 'node:net'
import test, { afterEach } from 'node:test'
import { encodeRequest } from '../../../src/codec/net/request-format.ts'
import type { PeerAddress, TransportOptions } from '../../../src/main/net/options.ts'
import { until } from '../../support/until.ts'
import { cleanUp, connectAll, ECHO, HELD, HOST, Member, onCleanUp, tlsOf } from './members.ts'
import { PORTS, SECRET } from './ports.ts'

afterEach(cleanUp)

const LIMITS = { reconnectMsMin: 5, reconnectMsMax: 20 }

test('members with the same secret talk', async () => {
  const members = [
    await Member.start(1, { secret: SECRET }),
    await Member.start(2, { secret: SECRET }),
  ]
  await connectAll(members)
  assert.equal(await members[0].ask(2, ECHO, 'x'), 'x')
})

const OTHER_CLUSTER = '99999999-4455-4677-8899-aabbccddeeff'
const REFUSED: [what: string, of2: Partial<TransportOptions>, why: RegExp][] = [
  ['another secret', { secret: 'another' }, /node 2 has another cluster.secret than this node/],
  ['another cluster', { clusterId: OTHER_CLUSTER, secret: SECRET }, /another clusterId/],
  ['certificates', { tls: tlsOf('member') }, /node 2 does not come through TLS/],
  ['nothing', {}, /node 2 does not come through TLS/],
]

for (const [what, of2, why] of REFUSED) {
  test(`a node with a secret and one with ${what} refuse each other, and know why`, async () => {
    const one = await Member.start(1, { secret: SECRET, limits: LIMITS })
    const two = await Member.start(2, { ...of2, limits: LIMITS })
    one.transport.setPeers(new Map([[2, two.address]]))
    await until(() => one.transport.whyUnreachable(2) !== undefined)
    assert.match(one.transport.whyUnreachable(2) ?? '', why)
    await until(() => two.warnings.length > 0)
    one.transport.setPeers(new Map())
    two.transport.setPeers(new Map([[1, one.address]]))
    await until(() => two.transport.whyUnreachable(1) !== undefined)
    assert.match(two.transport.whyUnreachable(1) ?? '', /node 1 /)
    assert.ok(!one.transport.isReachable(2) && !two.transport.isReachable(1))
  })
}

const BOTH = { secret: SECRET, tls: tlsOf('member'), limits: LIMITS }

test('members with a secret and certificates talk', async () => {
  const members = [await Member.start(1, BOTH), await Member.start(2, BOTH)]
  await connectAll(members)
  const long = 'x'.repeat(300_000)
  assert.equal(await members[0].ask(2, ECHO, long), long)
})

for (const [what, of2] of Object.entries({
  'another secret': { ...BOTH, secret: 'another' },
  'other certificates': { ...BOTH, tls: tlsOf('other-member') },
  'the secret only': { secret: SECRET, limits: LIMITS },
  'the certificates only': { tls: BOTH.tls, limits: LIMITS },
})) {
  test(`a node with a secret and certificates and one with ${what} refuse each other`, async () => {
    const [one, two] = [await Member.start(1, BOTH), await Member.start(2, of2)]
    one.transport.setPeers(new Map([[2, two.address]]))
    two.transport.setPeers(new Map([[1, one.address]]))
    await until(() => one.transport.whyUnreachable(2) !== undefined)
    await until(() => two.transport.whyUnreachable(1) !== undefined)
    assert.ok(!one.transport.isReachable(2) && !two.transport.isReachable(1))
  })
}

/** Stands between the one who connects and a member. */
class Wiretap {
  readonly heard: Buffer[] = []
  address: PeerAddress = { host: HOST, port: 0 }
  #towards: Socket | undefined
  /** Of the newest connection. */
  lastChunk: Buffer = Buffer.alloc(0)

  static async before(target: PeerAddress): Promise<Wiretap> {
    const tap = new Wiretap()
    const server = createServer(near => {
      const far = connect(target)
      tap.#towards = far
      for (const [from, to] of [
        [near, far],
        [far, near],
      ]) {
        from.on('error', () => {})
        from.on('close', () => to.destroy())
        from.on('data', chunk => {
          tap.heard.push(chunk)
          if (from === near) tap.lastChunk = chunk
          to.write(chunk)
        })
      }
    })
    await new Promise<void>(resolve => server.listen(0, HOST, resolve))
    onCleanUp(() => server.close())
    const address = server.address()
    assert.ok(typeof address === 'object' && address !== null)
    tap.address = { host: HOST, port: address.port }
    return tap
  }

  /** Sends the member what the other one has not sent. */
  inject(bytes: Uint8Array): void {
    this.#towards?.write(bytes)
  }
}

test('a man in the middle reads nothing, and bytes that he sends end the connection', async () => {
  const one = await Member.start(1, { secret: SECRET, limits: LIMITS })
  const two = await Member.start(2, { secret: SECRET, limits: LIMITS })
  const tap = await Wiretap.before(two.address)
  one.transport.setPeers(new Map([[2, tap.address]]))
  const marker = 'a row that nobody else may read'
  const request = encodeRequest({ id: 9, kind: HELD, timeoutMs: 9000, payload: new Uint8Array(9) })
  const attacks: [what: string, bytes: () => Uint8Array][] = [
    ['a request in clear', () => request],
    ['a repeated record', () => tap.lastChunk],
    ['a damaged record', () => tap.lastChunk.map((byte, i) => (i === 20 ? byte ^ 1 : byte))],
  ]
  for (const [i, [what, bytes]] of attacks.entries()) {
    await until(() => one.transport.isReachable(2))
    assert.equal(await one.ask(2, ECHO, marker), marker)
    const asked = one.ask(2, HELD, marker)
    await until(() => two.held.length === i + 1)
    tap.inject(bytes())
    await assert.rejects(asked, { code: 'INDETERMINATE' }, what)
    assert.equal(two.held.length, i + 1, what)
  }
  const heard = Buffer.concat(tap.heard)
  assert.ok(heard.length > 1000 && !heard.includes(marker) && !heard.includes(SECRET))
})

for (const { name, open } of PORTS.filter(({ isSecure }) => isSecure)) {
  test(`${name} refuses another secret, another identity, certificates and plain TCP`, async () => {
    const port = await open({})
    for (const [what, options] of REFUSED) {
      const stranger = await Member.start(2, { clusterId: port.clusterId, ...options })
      stranger.transport.setPeers(new Map([[1, port.address]]))
      await until(what, () => stranger.transport.whyUnreachable(1) !== undefined)
      await stranger.transport.close()
      assert.deepEqual(stranger.links, [], what)
    }
    await until(
      () => port.count('secret') > 0 && port.count('cluster') > 0 && port.count('tls') > 1,
    )
  })

  test(`${name} shows a wiretap nothing, and ends a connection that it writes to`, async () => {
    const port = await open({})
    const marker = 'a row that nobody else may read'
    const attacks = [
      (record: Buffer) => record,
      (record: Buffer) => record.map((byte, i) => (i === 20 ? byte ^ 1 : byte)),
    ]
    for (const [i, attack] of attacks.entries()) {
      const tap = await Wiretap.before(port.address)
      const echo = await port.connect(tap.address)
      await echo(marker)
      tap.inject(attack(tap.lastChunk))
      await assert.rejects(echo(marker))
      await until('the port counts the lost connection', () => port.count('lost') > i)
      const heard = Buffer.concat(tap.heard)
      assert.ok(!heard.includes(marker) && !heard.includes(SECRET))
    }
  })
}
