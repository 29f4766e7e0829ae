/** Scenarios of one member and a mock of S3. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { msOf } from '../../bench/harness/statistics.ts'
import { MockS3 } from '../s3/mock-s3.ts'
import { until } from '../support/until.ts'
import { succeeds } from './rig/cluster.ts'
import { serveNames } from './rig/name-servers.ts'
import { NAME_SERVERS, Network, SCENARIO_ADDRESS } from './rig/network.ts'
import { WaymarkCluster } from './rig/waymark-cluster.ts'
import type { Figures, Settings } from './scenarios.ts'

const [NAME, PORT] = ['bucket.test', 9000]
const BURST = 16
const OBJECT_BYTES = 50_000

async function open(network: Network, settings: Settings) {
  await serveNames(new Map([[NAME, SCENARIO_ADDRESS]]))
  const mock = await MockS3.listen()
  mock.keepIdleConnections()
  // The mock listens on loopback, which the hosts cannot reach.
  const target = { host: '127.0.0.1', port: Number(new URL(mock.endpoint).port), noDelay: true }
  const relay = createServer({ noDelay: true }, socket => {
    pipeline(socket, connect(target), socket, () => {})
  })
  await once(relay.listen(PORT, SCENARIO_ADDRESS), 'listening')
  const s3 = { ...mock.options, endpoint: `http://${NAME}:${PORT}` }
  const cluster = await WaymarkCluster.open(network, { ...settings, members: [1], s3 })
  const batches = await Promise.all([700, 700].map(count => cluster.call(1, 'newIds', count)))
  const ids = batches.flat()
  const upload = () => cluster.call(1, 'upload', ids.pop() as string, OBJECT_BYTES)
  return {
    mock,
    putOnce: () => cluster.call(1, 'putOnce', s3),
    atOnce: (count: number) => Promise.all(Array.from({ length: count }, upload)),
    async inTurn(count: number): Promise<void> {
      for (let i = 0; i < count; i++) await upload()
    },
  }
}

/** A store opens and uploads while the first name server is silent, so each lookup takes 5 s. */
export async function slowBucketName(settings: Settings): Promise<Figures> {
  const network = new Network(1)
  network.silence(NAME_SERVERS[0])
  const { atOnce } = await open(network, settings)
  return { failed: Number(!(await succeeds(atOnce(BURST)))) }
}

/** Uploads after a gateway has forgotten a full pool: three in turn, and a burst the next time. */
export async function deadPool(settings: Settings): Promise<Figures> {
  const network = new Network(1)
  const { mock, atOnce, inTurn } = await open(network, settings)
  const fill = async (): Promise<void> => {
    // No upload of the burst gets its response before each has a connection.
    const puts = mock.count('put') + BURST
    mock.quirks.answer = () => until(() => mock.count('put') >= puts).then(() => undefined)
    await atOnce(BURST)
  }
  const fillAndForget = async (): Promise<string[]> => {
    await fill()
    // These restore the usual pace, and a part of the budget that hedges of the burst have spent.
    await inTurn(40)
    // On a busy machine, one of them is slow and empties the pool.
    while (network.portsTo(1, SCENARIO_ADDRESS, PORT).length < BURST / 2) await fill()
    return network.forgetConnections(1, SCENARIO_ADDRESS, PORT)
  }
  await inTurn(40)
  const dead = await fillAndForget()
  const seconds = (await msOf(() => inTurn(3))) / 1000
  // The store's own requests are smaller than an upload.
  const used = network.stuckConnections(1, dead, OBJECT_BYTES / 2)
  await fillAndForget()
  return {
    seconds,
    'seconds of a burst': (await msOf(() => atOnce(BURST))) / 1000,
    'dead connections': dead.length,
    'dead connections used': used,
  }
}

/** Requests without hedges on a pooled connection: one that is slow, and one after its death. */
export async function slowOrDead(settings: Settings): Promise<Figures> {
  const network = new Network(1)
  const { mock, putOnce } = await open(network, settings)
  await putOnce()
  mock.quirks.answer = () => sleep(4500)
  await putOnce()
  network.forgetConnections(1, SCENARIO_ADDRESS, PORT)
  const outcome = await putOnce().then(String, String)
  return { 'found dead': Number(outcome.includes('a pooled connection is dead')) }
}

/**
 * The connections that 640 uploads open to a healthy bucket. It responds after 20 ms, and to every
 * 50th request after 500 ms. Bursts between lone uploads are the worst case, because a slow upload
 * then finds the whole pool idle.
 */
export async function slowBucket(settings: Settings): Promise<Figures> {
  const { mock, atOnce, inTurn } = await open(new Network(1), settings)
  mock.quirks.answer = () => sleep(20)
  for (let i = 0; i < 4; i++) await atOnce(BURST)
  mock.quirks.answer = () => sleep(mock.calls.length % 50 === 0 ? 500 : 20)
  const atStart = mock.connections
  await Promise.all(Array.from({ length: BURST }, () => inTurn(40)))
  const afterSteady = mock.connections
  for (let i = 0; i < 20; i++) {
    await inTurn(BURST)
    await atOnce(BURST)
  }
  return {
    'connections, steady': afterSteady - atStart,
    'connections, bursts': mock.connections - afterSteady,
  }
}
