/**
 * Goal: only a broker without leaders closes connections, and only those that have waited long.
 * Method: a listener that never responds to Produce, a made-up metastore, and checks by hand.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Metastore } from 'waymark'
import { until } from '../../../test/support/until.ts'
import { IsolationWatch, LEADERLESS_CHECKS, WAITING_CHECKS } from '../../src/cluster/isolation.ts'
import { NO_LOGGER } from '../log/storage.ts'
import { frameOf } from '../network/peer.ts'
import { echo, headOf, METADATA, open, PRODUCE } from '../network/server.ts'

const TIMEOUT = { timeout: 60_000 }
const MANY = 5 * WAITING_CHECKS

/** Broker 1 is a voter of the shards 0 and 1, and not of shard 2. */
async function start(t: TestContext, nodeId = 1) {
  let produced = 0
  const server = await open(
    frame => (headOf(frame)[0] === PRODUCE ? new Promise(() => produced++) : echo(frame)),
    { requestBytes: 500 },
  )
  t.after(() => server[Symbol.asyncDispose]())
  const cluster = { leaders: [] as (number | undefined)[], isConnected: true }
  const store = {
    shardCount: 3,
    leaderOf: (shard: number) => cluster.leaders[shard] && { nodeId: cluster.leaders[shard] },
    preferredVotersOf: (shard: number) => (shard < 2 ? [1, 2, 3] : [2, 3, 4]),
    members: () => [2, 3, 4].map(nodeId => ({ nodeId, isConnected: cluster.isConnected })),
  } as unknown as Metastore
  const watch = new IsolationWatch(
    { store, nodeId, logger: NO_LOGGER, leadership: {} },
    server.listener,
  )
  const { mock } = t.mock.method(server.listener, 'closeWaitingSince')
  return {
    ...{ server, cluster },
    /** Connects a client whose request takes all memory for producers, and is never done. */
    async stuck() {
      const peer = await server.connect()
      peer.send(frameOf(PRODUCE, 1, 500))
      await until(() => produced > 0)
      return peer
    },
    /** @returns whether these checks have closed a connection */
    closesIn(checks: number, leaders: (number | undefined)[]): boolean {
      cluster.leaders = leaders
      mock.resetCalls()
      for (let i = 0; i < checks; i++) watch.check()
      return mock.calls.some(({ result }) => result !== 0)
    },
  }
}

test('a slow broker and elections close no connection', TIMEOUT, async t => {
  const { stuck, closesIn } = await start(t)
  using peer = await stuck()
  for (const leaders of [[1, 2, 3], [undefined, 2], [1]]) {
    assert.equal(closesIn(MANY, leaders), false)
    assert.equal(closesIn(LEADERLESS_CHECKS, []), false)
  }
  assert.equal(closesIn(1, []), true)
  await peer.closed()
})

test('idle clients and new requests stay, and a wait for memory counts', TIMEOUT, async t => {
  const { server, stuck, closesIn } = await start(t)
  using idle = await server.connect()
  assert.equal(closesIn(MANY, []), false)
  using first = await stuck()
  using second = await server.connect()
  second.send(frameOf(METADATA, 1), frameOf(PRODUCE, 2))
  await second.read()
  assert.equal(closesIn(WAITING_CHECKS, []), false)
  assert.equal(closesIn(1, []), true)
  await Promise.all([first.closed(), second.closed()])
  idle.send(frameOf(METADATA, 3))
  assert.deepEqual(headOf(await idle.read()), [METADATA, 3])
})

test('the last known leader of a foreign shard hides no isolation', TIMEOUT, async t => {
  const { stuck, closesIn } = await start(t)
  using _ = await stuck()
  assert.equal(closesIn(MANY, [undefined, undefined, 4]), true)
})

test('a broker without shards goes by its connections to the leaders', TIMEOUT, async t => {
  const { stuck, closesIn, cluster } = await start(t, 5)
  using _ = await stuck()
  assert.equal(closesIn(MANY, [2, 3, 4]), false)
  cluster.isConnected = false
  assert.equal(closesIn(MANY, [2, 3, 4]), true)
})
