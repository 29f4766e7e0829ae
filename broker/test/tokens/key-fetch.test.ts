/**
 * Goal: a slow name lookup of the issuer or its proxy only delays the keys, and a failed one is named.
 * A silent address delays only the first fetch.
 * Method: an issuer on loopback that is its own proxy, a fake resolver, and a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { FakeResolver } from '../../../test/support/fake-resolver.ts'
import { mockClock } from '../../../test/support/mock-clock.ts'
import { expectOneWait, NEEDS_SILENCE } from '../../../test/support/silent-address.ts'
import { fetchKeySet } from '../../src/security/tokens/key-fetch.ts'
import type { CheckedOAuth } from '../../src/security/tokens/options.ts'

const keys = [generateKeyPairSync('ed25519').publicKey.export({ format: 'jwk' })]

/** @returns its port */
async function startIssuer(t: TestContext): Promise<number> {
  const server = createServer((_, response) => response.end(JSON.stringify({ keys })))
  server.on('connect', (_, socket) => {
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    server.emit('connection', socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  return (server.address() as AddressInfo).port
}

for (const host of ['issuer', 'proxy']) {
  test(`the lookup of the ${host} may take 20 s, and is named if it fails`, async t => {
    const resolver = new FakeResolver(t)
    const url = `http://${resolver.name}:${await startIssuer(t)}`
    mockClock(t)
    const oauth = (host === 'proxy' ? { proxy: url } : {}) as CheckedOAuth
    const fetchAfter = async (endLookup: () => Promise<void>) => {
      const fetching = fetchKeySet(url, oauth, undefined, new AbortController().signal)
      const lookup = resolver
        .asked()
        .then(() => t.mock.timers.tick(20_000))
        .then(endLookup)
      const [found] = await Promise.all([fetching, lookup])
      return found
    }
    await assert.rejects(
      fetchAfter(() => resolver.fail('EAI_AGAIN')),
      /DNS lookup of \S+ has failed/,
    )
    assert.deepEqual((await fetchAfter(() => resolver.answer())).keys, keys)
  })

  test(`only the first fetch waits for a silent address of the ${host}`, NEEDS_SILENCE, async t => {
    const port = await startIssuer(t)
    mockClock(t)
    await expectOneWait(t, port, async name => {
      const url = `http://${name}:${port}`
      const oauth = (host === 'proxy' ? { proxy: url } : {}) as CheckedOAuth
      for (let i = 0; i < 2; i++) await fetchKeySet(url, oauth, undefined, t.signal)
    })
  })
}
