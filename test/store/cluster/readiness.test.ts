/**
 * Goal: neither the probe nor the overview calls a node ready that lacks a write or a vote.
 * Method: real nodes. One of them drops the entries that it is sent, and handles all else.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { type Metastore, serveStatusPage } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { until } from '../../support/until.ts'
import { TestCluster } from './test-cluster.ts'

const TP = { topicId: randomUUID(), partition: 0 }
const SETTINGS = { cluster: { electionTimeoutMs: 1000 } }

async function probeOf(store: Metastore): Promise<() => Promise<string>> {
  const { url } = await serveStatusPage(store, { port: 0 })
  return async () => {
    const response = await fetch(`${url}healthz?caughtUp`)
    const { state } = (await response.json()) as { state: string }
    assert.equal(response.status, state === 'ok' ? 200 : 503)
    return state
  }
}

async function problemsAt(store: Metastore): Promise<string> {
  return (await engineOf(store).overview()).problems.join('\n')
}

test('a node that lacks a single write has not caught up', async t => {
  await using cluster = await TestCluster.start(3, { shards: 1 }, SETTINGS)
  const [first, third] = [cluster.node(1), cluster.node(3)]
  await until(async () => (await problemsAt(first)) === '' && (await first.isInSync(0, 3)))
  const { node } = engineOf(third).clusterNode
  const receive = node.receive.bind(node)
  const dropping = t.mock.method(node, 'receive', ((group, message) => {
    if (message.type !== 'append') receive(group, message)
  }) as typeof receive)
  await first.records('notes').put(TP, 'key', Uint8Array.of(1), { requestId: randomUUID() })
  const probe = await probeOf(third)
  const [state, isInSync, ...problems] = await Promise.all([
    probe(),
    first.isInSync(0, 3),
    problemsAt(first),
    problemsAt(third),
  ])
  assert.deepEqual([state, isInSync], ['catching up', false])
  for (const text of problems) assert.match(text, /Node 3 is catching up/)
  dropping.mock.restore()
  await until(async () => (await probe()) === 'ok')
  assert.ok(await third.records('notes').get(TP, 'key', { consistency: 'stale' }))
  await until(async () => (await problemsAt(first)) === '')
})

test('a standby whose config lists itself is ready only while it is a member', async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 }, SETTINGS)
  const address = await cluster.join()
  const probe = await probeOf(cluster.node(4))
  await until(async () => {
    const state = await probe()
    assert.notEqual(state, 'ok')
    return state === 'not a member'
  })
  await until(async () => /Node 4 is not a member/.test(await problemsAt(cluster.node(4))))
  await cluster.node(1).changeMembers({ add: [address] })
  await until(async () => (await probe()) === 'ok')
  assert.equal((await cluster.node(4).status()).shards[0].role, 'none')
  await cluster.node(1).changeMembers({ remove: [4] })
  await until(async () => (await probe()) === 'not a member')
})
