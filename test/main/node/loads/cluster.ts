/** Known loads for the metrics of leaders, of the network and of troubles. */
import assert from 'node:assert/strict'
import { randomBytes, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:net'
import { Metastore } from '../../../../src/index.ts'
import { leadBy } from '../../../store/cluster/calls.ts'
import { TestCluster } from '../../../store/cluster/test-cluster.ts'
import { WorkerGate } from '../../../store/cluster/worker-gate.ts'
import { TP } from '../../../store/threads/actor.ts'
import { expectBetween, type KnownLoad, stopwatch } from '../../../support/known-loads.ts'
import { tlsOf } from '../../net/members.ts'
import { QUIET } from './storage.ts'

const OPTIONS = { ...QUIET, shards: 1, durability: 'os' } as const
const PATIENT = { timeoutMs: 60_000 }
const BYTES = 1_000_000

export const CLUSTER_LOADS: readonly KnownLoad[] = [
  {
    title: 'members show their roles, their traffic, their certificates and a stranger',
    metrics: [
      ...['shard_role', 'shard_leader', 'shard_term', 'certificate_expiry_timestamp_seconds'],
      ...['network_sent_bytes_total', 'network_received_bytes_total', 'network_incidents_total'],
      'network_messages_dropped_total',
    ],
    async run(scrape) {
      const tls = tlsOf('member')
      // Load alone must not cause an election.
      const settings = { cluster: { tls, electionTimeoutMs: 3000, replicationFactor: 2 } }
      await using cluster = await TestCluster.start(2, OPTIONS, settings)
      const [leader, follower] = [cluster.node(1), cluster.node(2)]
      await leadBy(leader, 1)
      const [first, second] = [await scrape.now(leader), await scrape.now(follower)]
      await leader.records('k').put(TP, 'key', randomBytes(BYTES), PATIENT)
      await follower.records('k').get(TP, 'other', PATIENT)
      const [led, followed] = [await scrape.now(leader), await scrape.now(follower)]
      assert.deepEqual(led.by('role', 'shard_role'), { leader: 1 })
      assert.deepEqual(followed.by('role', 'shard_role'), { follower: 1 })
      assert.deepEqual(followed.by('shard', 'shard_leader'), { 0: 1 })
      assert.equal(followed.sum('shard_term'), leader.leaderOf(0)?.term)
      expectBetween(led.added(first, 'network_sent_bytes_total'), BYTES, 1.1 * BYTES)
      expectBetween(followed.added(second, 'network_received_bytes_total'), BYTES, 1.1 * BYTES)
      expectBetween(led.added(first, 'network_received_bytes_total'), 1, 0.1 * BYTES)
      assert.equal(led.added(first, 'network_messages_dropped_total'), 0)
      const steps = followed.addedBy(second, 'step', 'read_step_duration_seconds_count')
      assert.deepEqual(steps, { confirmation: 1 })
      const endOf = (pem: string): number => Date.parse(new X509Certificate(pem).validTo) / 1000
      assert.deepEqual(led.by('part', 'certificate_expiry_timestamp_seconds'), {
        ...{ cert: endOf(tls.cert), ca: endOf(tls.ca) },
      })

      // The owner answers this read of an attached thread, and only the owner counts it.
      await using attached = await Metastore.attach(follower.share())
      await attached.records('k').get(TP, 'other', { ...PATIENT, consistency: 'leader' })
      const reads = (await scrape.now(leader)).added(led, 'reads_total')
      assert.equal(reads + (await scrape.now(follower)).added(followed, 'reads_total'), 1)

      const stranger = connect(cluster.ports[0], '127.0.0.1').on('error', () => {})
      await once(stranger.resume().end('GET / HTTP/1.1\r\n\r\n'), 'close')
      const met = await scrape.when(leader, now => now.added(led, 'network_incidents_total') > 0)
      assert.deepEqual(met.addedBy(led, 'incident', 'network_incidents_total'), { tls: 1 })
      await follower.close({ abrupt: true })
      await scrape.when(leader, now => now.added(led, 'network_messages_dropped_total') > 0)
    },
  },
  {
    title: "concurrent reads share a confirmation, and only the leader's need a round",
    metrics: ['read_confirmations_total', 'read_rounds_total'],
    async run(scrape) {
      // A request is repeated after three heartbeats, which a busy machine must not cause.
      const settings = { cluster: { electionTimeoutMs: 6000, heartbeatIntervalMs: 1000 } }
      await using cluster = await TestCluster.start(3, OPTIONS, settings)
      const nodes = [cluster.node(1), cluster.node(2)]
      await leadBy(nodes[0], 1)
      await nodes[1].records('k').put(TP, 'key', Uint8Array.of(1), PATIENT)
      await nodes[1].records('k').get(TP, 'key', PATIENT)
      const before = await Promise.all(nodes.map(scrape.now))
      for (const node of [nodes[0], nodes[0], nodes[1], nodes[1], nodes[1]]) {
        const records = node.records('k')
        await Promise.all(Array.from({ length: 10 }, () => records.get(TP, 'key')))
        await records.get(TP, 'key', { consistency: 'stale' })
      }
      const after = await Promise.all(nodes.map(scrape.now))
      const added = (name: string): number[] => after.map((now, i) => now.added(before[i], name))
      assert.deepEqual(added('read_confirmations_total'), [2, 3])
      assert.deepEqual(added('read_rounds_total'), [2, 0])
    },
  },
  {
    title: 'a node shows the round trip to each member that responds, and its own stalls',
    metrics: [
      'member_round_trip_seconds',
      ...['event_loop_stalls_total', 'event_loop_stalled_seconds_total'],
    ],
    async run(scrape) {
      const seconds = stopwatch()
      await using cluster = await TestCluster.start(3, OPTIONS)
      const [first, trips] = [cluster.node(1), 'member_round_trip_seconds']
      const reaching = (members: string) =>
        scrape.when(first, now => String(Object.keys(now.by('member', trips))) === members)
      const before = await reaching('1,2,3')
      expectBetween(before.sum(trips, { member: '2' }), 1e-6, seconds())
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400)
      await cluster.close(3)
      const after = await reaching('1,2')
      expectBetween(after.added(before, 'event_loop_stalls_total'), 1, seconds() / 0.15)
      expectBetween(after.added(before, 'event_loop_stalled_seconds_total'), 0.35, seconds())
    },
  },
  {
    title: 'a cut link and a hung worker show on the nodes that have them',
    metrics: ['link_cut', 'trouble'],
    async run(scrape) {
      await using cluster = await TestCluster.start(3, OPTIONS, { hasWires: true })
      await cluster.close(1)
      using gate = await WorkerGate.around(() => cluster.open(1))
      const [first, second] = [cluster.node(1), cluster.node(2)]
      await leadBy(first, 1)
      gate.close()
      await first.records('k').put(TP, 'key', Uint8Array.of(1), PATIENT)
      const hung = { part: 'worker', state: 'sick' }
      await scrape.when(first, now => now.sum('trouble', hung) === 1)
      assert.equal((await scrape.now(second)).sum('trouble', hung), 0)
      gate.open()
      await scrape.when(first, now => now.sum('trouble', hung) === 0)

      cluster.network.cutBetween(1, 2)
      const cut = await scrape.when(first, now => now.sum('link_cut', { member: '2' }) === 1)
      assert.deepEqual(cut.by('member', 'link_cut'), { 1: 0, 2: 1, 3: 0 })
      cluster.network.heal()
    },
  },
]
