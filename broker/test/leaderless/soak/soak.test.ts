/**
 * Goal: with all parts together, each acknowledged record within its retention is there once. The
 * backlog's metric rises and returns, and memory and the bucket's bytes level off. An overload
 * ends neither the progress nor a leader's term.
 * Method: three members and two stateless brokers serve leaderless topics on MinIO for 20 minutes,
 * under real clients. The faults come in the first half, so that the second half shows the trends.
 * Then the rate rises until the goodput does not, and stays there for five minutes (overload.ts).
 *
 *   test/s3/install.sh minio && npm run test:one -- broker/test/leaderless/soak
 *
 *   WAYMARK_SOAK_MINUTES   A run of less than 20 minutes prints the trends, and does not judge them.
 *   WAYMARK_SOAK_MB_PER_S  The producers' rate. The machine holds it if they do not stay behind.
 *                          At a low rate the caches fill so slowly that memory seems to grow.
 *
 * By default the rate is a quarter of the goodput in a short trial, and at most 8 MB/s (goodput.ts).
 * A rate near the machine's limit fails, as 8 MB/s does on one core. The producers then never catch
 * up, and MinIO, which shares the cores, stays slow. Maintenance and the replay give way to the
 * producers, so the wait for them fails. A machine that slows down after the trial stalls all five
 * brokers at once, and a stall of a second can cause an election.
 *
 * The samples and the brokers' warnings are written to .build/leaderless-soak.log.
 * @slow
 * @release
 * @twoCores
 */
import assert from 'node:assert/strict'
import { appendFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { FaultProxy } from '../../../../test/s3/fault-proxy.ts'
import { without } from '../../../../test/s3/servers.ts'
import { projectRoot } from '../../../../test/support/project-root.ts'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { isInstalled } from '../../clients/programs.ts'
import { skipFor } from '../../peers.ts'
import { megabytes } from '../../soak/samples.ts'
import { REPEATING_KAFKAJS, skipWithoutDebian } from '../clients/clients.ts'
import { Driver } from '../clients/driver.ts'
import { openBucket } from './bucket.ts'
import { BROKERS, Cluster, MEMBERS, STATELESS } from './cluster.ts'
import { fittingRate } from './goodput.ts'
import { type Client, Load, totalOf } from './load.ts'
import { Monitor } from './monitor.ts'
import { sendOrders } from './orders.ts'
import { overload } from './overload.ts'
import {
  extraTopicsAt,
  FULL_MINUTES,
  MINUTES,
  STEP_MS,
  setting,
  topicsAt,
  VALUE_BYTES,
} from './plan.ts'
import { Processes } from './processes.ts'

const LOG = join(projectRoot, '.build/leaderless-soak.log')
const TREND_SAMPLES_MIN = 8
/** A shorter run keeps this time, because retries would hide a brief outage. */
const BUCKET_FAULT_MS = 20_000
const skip =
  without('minio') ||
  skipFor(isInstalled(['kcat', '-V']) ? undefined : 'kcat is not installed') ||
  skipWithoutDebian()

interface Soak {
  readonly processes: Processes
  readonly cluster: Cluster
  readonly proxy: FaultProxy
  readonly load: Load
  readonly monitor: Monitor
}

test('leaderless brokers keep each record through all faults, and level off', { skip }, async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  writeFileSync(LOG, '')
  const note = (line: string): void => appendFileSync(LOG, `${new Date().toISOString()} ${line}\n`)
  const megabytesASecond = setting('WAYMARK_SOAK_MB_PER_S')
  const rate = megabytesASecond ? 1e6 * megabytesASecond : await fittingRate(note)
  const [topics, extraTopics] = [topicsAt(rate), extraTopicsAt(rate)]
  await using bucket = await openBucket()
  await using processes = new Processes(note)
  const allTopics = Object.assign({}, topics, ...extraTopics)
  const cluster = new Cluster(processes, directory, bucket.proxy.endpoint, allTopics)
  await cluster.open()
  await using driver = new Driver(REPEATING_KAFKAJS)
  using orders = await sendOrders(driver, cluster.servers, processes.note)
  const load = new Load(processes, cluster.servers, topics)
  const follower = load.start('follow', STATELESS[0])
  const monitor = new Monitor(cluster, load)
  monitor.run(processes, bucket).catch(error => processes.fail(error))
  const soak = { processes, cluster, proxy: bucket.proxy, load, monitor }

  await processes.sleep(2 * STEP_MS)
  // The kills come first, so that the trends do not show a new process that fills its caches.
  await killLeader(soak)
  await killAndRestart(soak, STATELESS[0])
  await processes.sleep(STEP_MS / 2)
  await failBucket(soak)
  // This replay reads the objects that maintenance is replacing.
  const replay = load.start('replay', MEMBERS[1])
  await awaitNoBacklog(soak)
  await processes.until('the replay has ended', () => replay.isDone)

  const calmFrom = monitor.samples.length
  // Late faults must not shorten the time for the trends.
  await processes.sleep(Math.max(10 * STEP_MS, load.startMs + 60_000 * MINUTES - Date.now()))
  await processes.until(
    'the trends have samples',
    () => monitor.samples.length >= calmFrom + TREND_SAMPLES_MIN,
  )
  await awaitNoBacklog(soak)
  const trends = monitor.trendsSince(calmFrom)
  for (const line of [summaryOf(soak), ...trends.map(({ text }) => text)]) t.diagnostic(line)
  for (const [i, state] of monitor.states.entries()) {
    assert.ok(state?.metrics.sum('received_records_total'), `broker ${BROKERS[i]} got no records`)
  }

  await overload(processes, cluster, load, extraTopics, line => t.diagnostic(line))
  await awaitNoBacklog(soak)
  t.diagnostic(await verifyRecords(soak, follower))
  t.diagnostic(`kcat has read all ${await orders.verify()} records of kafkajs`)
  // The longest retention is five steps, and repacking waits until an object stops changing.
  await processes.sleep(5 * STEP_MS)
  await processes.until('the bucket has at most twice the live bytes', () => {
    const { recordBytes, aliveBytes } = monitor.last
    return recordBytes > 0 && recordBytes <= 2 * aliveBytes
  })
  if (MINUTES >= FULL_MINUTES) for (const { levelsOff, text } of trends) assert.ok(levelsOff, text)
})

function awaitNoBacklog({ processes, monitor }: Soak): Promise<void> {
  return processes.until('there is no backlog', () => !monitor.hasBacklog)
}

/** The bucket first refuses all requests, and then does not respond. */
async function failBucket({ processes, proxy, monitor }: Soak): Promise<void> {
  for (const fault of [
    { type: 'answer', status: 503, code: 'ServiceUnavailable' },
    { type: 'hang' },
  ] as const) {
    let failedCount = 0
    proxy.plan = () => {
      failedCount++
      return fault
    }
    await processes.until(`a request has met the fault "${fault.type}"`, () => failedCount > 0)
    await processes.sleep(BUCKET_FAULT_MS)
  }
  await processes.until('the backlog has risen', () => monitor.hasBacklog)
  proxy.plan = () => null
  processes.note('the outage is over')
}

async function killLeader(soak: Soak): Promise<void> {
  const indexOfLeader = (): number =>
    soak.monitor.states.findIndex(state => state?.metrics.sum('shards_led'))
  await soak.processes.until('a member leads a shard', () => indexOfLeader() >= 0)
  await killAndRestart(soak, BROKERS[indexOfLeader()])
}

async function killAndRestart({ processes, cluster, load }: Soak, id: number): Promise<void> {
  await cluster.kill(id)
  processes.note(`broker ${id} is killed`)
  await processes.sleep(STEP_MS / 2)
  const busy = Object.entries(load.producer.nextOffsets).filter(([log]) => log.startsWith('brief'))
  await processes.until('the other brokers write all busy partitions', () =>
    busy.every(([log, offset]) => load.producer.nextOffsets[log] > offset),
  )
  await cluster.start(id)
}

/** Ends the load. Both the follower and a new replay must reach the last acknowledged records. */
async function verifyRecords({ processes, load }: Soak, follower: Client): Promise<string> {
  const { producer } = load
  producer.stop()
  await processes.until('all records are acknowledged', () => producer.isDone)
  const replay = load.start('replay', MEMBERS[0])
  await processes.until('the last replay has ended', () => replay.isDone)
  assert.deepEqual(replay.nextOffsets, producer.nextOffsets)
  assert.deepEqual(Object.keys(replay.missed).sort(), ['brief', 'longer', 'sized'])
  await processes.until('the follower is at the end', () =>
    isDeepStrictEqual(follower.nextOffsets, producer.nextOffsets),
  )
  follower.stop()
  const total = totalOf(producer.nextOffsets)
  const [followed, replayed] = [follower, replay].map(({ missed }) => total - totalOf(missed))
  return `of ${total} records, the follower has read ${followed}, and the last replay ${replayed}`
}

function summaryOf({ load, monitor: { samples, last } }: Soak): string {
  const { batches, seconds, cpuSeconds } = last
  const peakOf = (measure: 'backlogSeconds' | 'bucketBytes'): number =>
    Math.max(...samples.map(sample => sample[measure]))
  return [
    `${megabytes((batches * VALUE_BYTES) / seconds)}/s of ${megabytes(load.bytesASecond)}/s`,
    `${seconds.toFixed()} s`,
    `${(cpuSeconds / seconds).toFixed(2)} busy cores`,
    `backlog up to ${peakOf('backlogSeconds').toFixed()} s`,
    `bucket up to ${megabytes(peakOf('bucketBytes'))}`,
  ].join(', ')
}
