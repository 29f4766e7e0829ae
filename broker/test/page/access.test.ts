/**
 * Goal: records are shown only on loopback or with the token, the page takes no writes, and the
 * metastore's page stays whole. Method: HTTP requests to brokers with each kind of port.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { serveStatusPage } from 'waymark'
import { type PageClient, startWithPage } from './scene.ts'

const token = 'a-page-token:of-the-tests'
const topics = { t: { records: [{ value: 'a secret' }] } }
const PATHS = ['/', '/metastore', '/kafka/cluster', '/kafka/topic?name=t', '/kafka/records?name=t']

/** The status code of each of the PATHS. Only a granted request for records has the secret. */
async function codes({ port }: PageClient, headers = {}, method = 'GET'): Promise<string> {
  const answers = PATHS.map(async path => {
    const request = get({ host: '127.0.0.1', port, path, headers, method, agent: false })
    const [response] = await once(request, 'response')
    const hasRecords = path.includes('records') && response.statusCode === 200
    assert.equal((await text(response)).includes('a secret'), hasRecords, path)
    return response.statusCode
  })
  return (await Promise.all(answers)).join(' ')
}

test('on loopback, records go to this machine, and not through a proxy', async t => {
  const [broker, page] = await startWithPage({ topics })
  t.after(() => broker.close())
  assert.equal(await codes(page), '200 200 200 200 200')
  assert.equal(await codes(page, { host: 'localhost:8080' }), '200 200 200 200 200')
  assert.equal(await codes(page, { host: 'rebound.example' }), '403 403 403 403 403')
  for (const name of ['Forwarded', 'X-Forwarded-For', 'X-Forwarded-Host', 'X-Real-IP', 'Via']) {
    assert.equal(await codes(page, { [name]: '127.0.0.1' }), '200 200 200 200 403', name)
  }
  for (const method of ['POST', 'PUT', 'DELETE']) {
    assert.equal(await codes(page, {}, method), '405 405 405 405 405')
  }

  const plain = await serveStatusPage(broker.store, { port: 0 })
  const htmlAt = async (url: string): Promise<string> => (await fetch(url)).text()
  const behind = await htmlAt(`${page.url}metastore`)
  assert.equal(behind.replace(/<nav id="menu".*?<\/nav>/s, ''), await htmlAt(plain.url))
  for (const path of ['overview', 'status', 'metrics', 'healthz', 'livez']) {
    assert.equal((await fetch(page.url + path)).status, 200, path)
  }
  for (const path of ['metastore', 'kafka/cluster']) {
    assert.equal((await fetch(plain.url + path)).status, 404, path)
  }
})

test('without a token, an open port has no records', async () => {
  for (const [http, expected] of [
    [{ host: '0.0.0.0' }, '403 403 403 403 403'],
    [{ host: '0.0.0.0', insecure: true }, '200 200 200 200 403'],
    [{ insecure: true }, '200 200 200 200 403'],
  ] as const) {
    const [broker, page] = await startWithPage({ topics, http })
    await using _ = broker
    assert.equal(await codes(page), expected)
  }
})

test('the token opens everything, also through a proxy, and nothing opens without it', async t => {
  const [broker, page] = await startWithPage({ topics, http: { token, insecure: true } })
  t.after(() => broker.close())
  assert.equal(await codes(page), '401 401 401 401 401')
  assert.equal(await codes(page, { authorization: `Bearer ${token}x` }), '401 401 401 401 401')
  const headers = { authorization: `Bearer ${token}`, host: 'kafka.example', via: '1.1 proxy' }
  assert.equal(await codes(page, headers), '200 200 200 200 200')
})
