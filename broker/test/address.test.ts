/** Goal: wherever a host and a port are one text, an IPv6 address is in brackets. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { Broker } from '../src/node/broker.ts'
import { WireClient } from './support/wire-client.ts'

const BROKER_RESOURCE = 4

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

test('address and advertised.listeners have brackets', async t => {
  const port = await freePort()
  await using broker = await Broker.start({ listen: { port }, advertise: { host: '::1' } })
  assert.equal(broker.address, `[::1]:${port}`)
  const client = await WireClient.connect(`127.0.0.1:${port}`)
  t.after(() => client.close())
  const configurationKeys = ['advertised.listeners']
  const { results } = await client.call('DescribeConfigs', 2, {
    resources: [{ resourceType: BROKER_RESOURCE, resourceName: '1', configurationKeys }],
    includeSynonyms: false,
    includeDocumentation: false,
  })
  assert.equal(results[0].configs[0].value, `PLAINTEXT://[::1]:${port}`)
})
