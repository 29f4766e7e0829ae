/** Scenarios of three members. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { median, msOf } from '../../bench/harness/statistics.ts'
import { type Cluster, eventually, MEMBERS, PEER_PORT, succeeds } from './rig/cluster.ts'
import { EtcdHosts } from './rig/etcd-hosts.ts'
import { serveNames } from './rig/name-servers.ts'
import { frontAddress, NAME_SERVERS, Network, peerAddress } from './rig/network.ts'
import { KAFKA_PORT, WaymarkCluster } from './rig/waymark-cluster.ts'
import type { Figures, Settings } from './scenarios.ts'

const ROLES = Object.entries({ leader: 1, follower: 2 })

const nameOf = (member: number): string => `member-${member}.test`

async function open(network: Network, settings: Settings, names = peerAddress): Promise<Cluster> {
  const cluster = settings.isEtcd
    ? await EtcdHosts.open(network, names)
    : await WaymarkCluster.open(network, { ...settings, nameOf: names })
  assert.ok(await eventually(() => cluster.put(1, 'first', 100)))
  return cluster
}

/** Writes 2.4 MB at once on the leader. @returns the writes that have failed */
async function writeBurst(cluster: Cluster): Promise<number> {
  const writes = Array.from({ length: 40 }, (_, i) => cluster.put(1, `large-${i}`, 60_000))
  return (await Promise.allSettled(writes)).filter(({ status }) => status === 'rejected').length
}

/** The median time of consecutive calls. */
async function usualMs(count: number, call: (i: number) => Promise<unknown>): Promise<number> {
  const times: number[] = []
  for (let i = 0; i < count; i++) times.push(await msOf(() => call(i)))
  return median(times)
}

/** The round trips of lone calls, with 100 ms between the members. */
export async function roundTrips(settings: Settings): Promise<Figures> {
  const network = new Network(3, 100)
  const cluster = await open(network, settings)
  const roundTripMs = await network.roundTripMs()
  const figures: Figures = { 'round trip, ms': roundTripMs }
  for (const [role, member] of ROLES) {
    const ids = await Promise.all(Array.from({ length: 11 }, () => cluster.newId(member)))
    const calls = {
      commit: (i: number) => cluster.commit(member, ids[i]),
      'id and commit': async () => await cluster.commit(member, await cluster.newId(member)),
      ...(cluster instanceof WaymarkCluster && {
        'reserved id and commit': async () =>
          await cluster.commit(member, await cluster.call(member, 'reservedId')),
      }),
      read: async () => assert.ok(await cluster.has(member, 'first')),
    }
    for (const [name, call] of Object.entries(calls)) {
      figures[`${name}, ${role}`] = (await usualMs(ids.length, call)) / roundTripMs
    }
  }
  return figures
}

/** The round trips of linearizable reads, with 320 ms between the members. */
export async function farReads(settings: Settings): Promise<Figures> {
  const network = new Network(3, 320)
  const cluster = await open(network, settings)
  const roundTripMs = await network.roundTripMs()
  const figures: Figures = { 'round trip, ms': roundTripMs, failed: 0 }
  for (const [role, member] of ROLES) {
    const ms = await usualMs(3, async () => {
      if (!(await succeeds(cluster.has(member, 'first')))) figures.failed++
    })
    figures[`read, ${role}`] = ms / roundTripMs
  }
  return figures
}

/** A stateless node appends, and it and two members fetch and wait, with 320 ms between all. */
export async function farFetches(settings: Settings): Promise<Figures> {
  const stateless = 4
  const cluster = await WaymarkCluster.open(new Network(stateless, 320), settings)
  await cluster.start(stateless)
  await cluster.call(stateless, 'append')
  // The last wait gets too few bytes, and so lasts for its whole time.
  const waits = [{ waitMs: 500 }, { waitMs: 60_000 }, { waitMs: 10_000, minBytes: 1000 }]
  let failed = 0
  for (const [offset, wait] of waits.entries()) {
    const fetches = [1, 2, stateless].map(node => cluster.call(node, 'fetch', offset, wait))
    if (offset > 0) await sleep(2000).then(() => cluster.call(stateless, 'append'))
    failed += (await Promise.all(fetches)).filter(hasRecord => !hasRecord).length
  }
  return { failed }
}

/** A member that lacks 2.4 MB returns on 20 Mbit/s, while the leader serves 200 reads a second. */
export async function catchUp(settings: Settings): Promise<Figures> {
  const network = new Network(3, 40)
  const cluster = await open(network, settings)
  await cluster.kill(3)
  assert.equal(await writeBurst(cluster), 0)
  await cluster.put(1, 'last', 100)
  network.throttle(3, 'receiving', 20)
  const before = network.sentBytes(1)
  const reading = setInterval(() => succeeds(cluster.has(1, 'last')), 5)
  await cluster.start(3)
  const isBack = await eventually(() => cluster.has(3, 'last'))
  clearInterval(reading)
  // Copies may still wait in the leader's buffers.
  for (let seen = 0; network.sentBytes(1) - seen > 300_000; await sleep(1000)) {
    seen = network.sentBytes(1)
  }
  return { 'MB sent': (network.sentBytes(1) - before) / 1e6, failed: Number(!isBack) }
}

/** A member restarts while the first name server is silent, so each lookup takes 5 s. */
export async function deadNameServer(settings: Settings): Promise<Figures> {
  return (await restartWithSlowLookups(settings, 3)).figures
}

/** The same on another host. Both other members must connect to its new address. */
export async function movedMember(settings: Settings): Promise<Figures> {
  const { network, figures } = await restartWithSlowLookups(settings, 4)
  const hasDialled = (host: number) => network.portsTo(host, peerAddress(4), PEER_PORT).length > 0
  const isFound = await eventually(async () => [1, 2].every(hasDialled))
  return { failed: figures.failed + Number(!isFound) }
}

async function restartWithSlowLookups(settings: Settings, host: number) {
  const network = new Network(host)
  const addresses = new Map(MEMBERS.map(member => [nameOf(member), peerAddress(member)]))
  await serveNames(addresses)
  const cluster = await open(network, settings, nameOf)
  network.silence(NAME_SERVERS[0])
  await cluster.kill(3)
  addresses.set(nameOf(3), peerAddress(host))
  const startedAt = performance.now()
  await cluster.start(3, host)
  const failed = Number(!(await eventually(() => cluster.put(3, 'back', 100))))
  return { network, figures: { seconds: (performance.now() - startedAt) / 1000, failed } }
}

/** 2.4 MB at once on links of 10 Mbit/s. With a longer election timeout they are that much thinner. */
export async function burst(settings: Settings): Promise<Figures> {
  const network = new Network(3)
  const cluster = await open(network, settings)
  const { electionTimeoutMs = 1000 } = settings
  for (const member of MEMBERS) network.throttle(member, 'sending', 10_000 / electionTimeoutMs)
  const [before, startedAt] = [await cluster.terms(3), performance.now()]
  const failed = await writeBurst(cluster)
  const seconds = (performance.now() - startedAt) / 1000
  await sleep(3 * electionTimeoutMs)
  return { elections: (await cluster.terms(3)) - before, failed, seconds }
}

/** The time from the silent loss of a leader until a write to its shard succeeds. */
export function vanishedLeader(settings: Settings): Promise<Figures> {
  return vanish(settings, 0)
}

/** The same, while eight callers on each member write 16 kB at a time to all shards. */
export function vanishedBusyLeader(settings: Settings): Promise<Figures> {
  return vanish(settings, 8)
}

async function vanish(settings: Settings, callers: number): Promise<Figures> {
  const network = new Network(3)
  const cluster = await open(network, settings)
  const write = async (member: number, shard: number): Promise<void> => {
    while (await eventually(() => cluster.put(member, `load-${member}-${shard}`, 16_000, shard)));
  }
  for (const member of MEMBERS) for (let i = 0; i < callers; i++) void write(member, i)
  await sleep(2000)
  network.silence(peerAddress(1))
  // No write waits for an earlier one, which may have been forwarded to the lost leader.
  const firstSuccess = () =>
    new Promise(resolve =>
      setInterval(() => cluster.put(2, 'probe', 100).then(resolve, () => {}), 25),
    )
  return { seconds: (await msOf(firstSuccess)) / 1000 }
}

/** A broker loses its peers, but not its producer. The time until a send to it ends. */
export async function isolatedBroker(settings: Settings): Promise<Figures> {
  const network = new Network(3)
  await WaymarkCluster.open(network, { ...settings, isBroker: true })
  const { Kafka, logLevel } = await import('kafkajs')
  const brokers = [`${frontAddress(1)}:${KAFKA_PORT}`]
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING })
  const [admin, producer] = [kafka.admin(), kafka.producer({ retry: { retries: 0 } })]
  await Promise.all([admin.connect(), producer.connect()])
  await admin.createTopics({ topics: [{ topic: 'orders', numPartitions: 1 }] })
  const send = () => producer.send({ topic: 'orders', messages: [{ value: 'tea' }] })
  assert.ok(await eventually(send))
  const [{ leader }] = (await admin.fetchTopicMetadata({ topics: ['orders'] })).topics[0].partitions
  network.silence(peerAddress(leader))
  return { seconds: (await msOf(() => assert.rejects(send()))) / 1000 }
}
