/**
 * Goal: a slow name lookup of the issuer or its proxy only delays the keys, and a failed one is named.
 * Method: an issuer on loopback that is its own proxy, a fake resolver, and a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { FakeResolver } from '../../../test/support/fake-resolver.ts'
import { mockClock } from '../../../test/support/mock-clock.ts'
import { fetchKeySet } from '../../src/security/tokens/key-fetch.ts'
import type { CheckedOAuth } from '../../src/security/tokens/options.ts'

const keys = [generateKeyPairSync('ed25519').publicKey.export({ format: 'jwk' })]

for (const host of ['issuer', 'proxy']) {
  test(`the lookup of the ${host} may take 20 s, and is named if it fails`, async t => {
    const resolver = new FakeResolver(t)
    const server = createServer((_, response) => response.end(JSON.stringify({ keys })))
    server.on('connect', (_, socket) => {
      socket.write('HTTP/1.1 200 OK\r\n\r\n')
      server.emit('connection', socket)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close())
    mockClock(t)
    const url = `http://${resolver.name}:${(server.address() as AddressInfo).port}`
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
}
