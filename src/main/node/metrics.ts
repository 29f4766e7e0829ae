/**
 * metrics(): the Prometheus registry of one node. A scrape reads most values from status() and from
 * counters that exist anyway. Times, and calls by name, are measured from the first scrape on.
 * docs/reference/metrics.md explains every metric.
 */

import { createRequire } from 'node:module'
import { type IntervalHistogram, monitorEventLoopDelay } from 'node:perf_hooks'
import type { Counter, Histogram, Registry } from 'prom-client'
import type { MetastoreStatus, Trouble } from '../../api.ts'
import { clock } from '../../shared/clock.ts'
import { CALL_NAMES, CALL_TRAITS } from '../base/counted-calls.ts'
import type { MetricFamily } from '../base/host.ts'
import { BUCKETS, OUTCOMES, STEP, ThreadCounts } from '../base/thread-counts.ts'
import { Certificates } from '../certificates/certificates.ts'
import { WriteTimer } from '../shard/write-timer.ts'
import { busyTimes } from './busy-threads.ts'
import { addCountedHistograms } from './counted-histograms.ts'
import { History } from './history.ts'
import type { BucketUse } from './overview.ts'
import {
  COUNTERS,
  GAUGES,
  LEVEL_GAUGES,
  type MeasuredNode,
  SHARD_GAUGES,
} from './scraped-values.ts'

const DELAY_PERCENTILES: readonly number[] = [50, 99, 100]
const DELAY_INTERVAL_MS = 20
const OWN_PARTS: readonly Trouble['part'][] = ['disk', 'worker', 'bucket']
const STATES: readonly Trouble['state'][] = ['sick', 'recovering', 'shared']

/** A value, and those of the metric's labels in their order. */
type Sample = readonly [value: number, ...labels: (string | number)[]]

/**
 * Loads the library at the first call: other programs do not pay for its modules. import() would
 * remember a failure in a shortage of descriptors for ever.
 */
export function promClient(): typeof import('prom-client') {
  return createRequire(import.meta.url)('prom-client')
}

/** The text format of Prometheus. */
export function textOfFamilies(families: readonly MetricFamily[]): Promise<string> {
  const registry = new (promClient().Registry)()
  // The library's own Histogram cannot take buckets that are counted already.
  for (const family of families) registry.registerMetric({ ...family, get: () => family } as never)
  return registry.metrics()
}

export class Metrics {
  readonly #client: typeof import('prom-client')
  readonly #node: MeasuredNode
  readonly #registry: Registry
  readonly #loopDelay: IntervalHistogram
  readonly #startedAt = clock.monotonicMs()
  readonly #bucketRequests: BucketUse['requests'] = {}
  #status: MetastoreStatus
  /** The sums of all threads at the last scrape. */
  #total = new ThreadCounts()
  #history: History | undefined

  /** Begins to measure. @param client is loaded by the first scrape only */
  constructor(client: typeof import('prom-client'), node: MeasuredNode) {
    this.#client = client
    this.#node = node
    this.#registry = new client.Registry()
    this.#status = node.status()
    this.#loopDelay = monitorEventLoopDelay({ resolution: DELAY_INTERVAL_MS })
    this.#loopDelay.enable()
    this.#addNode()
    this.#addThreads()
    this.#addShards()
    this.#addNetwork()
    this.#addTroubles()
    this.#addCertificates()
    this.#addCalls()
    this.#addSteps()
    this.#addBucket()
  }

  /** The text format of Prometheus. */
  async text(): Promise<string> {
    this.#status = this.#node.status()
    this.#total = ThreadCounts.sum(this.#node.threadCounts())
    const [own, reported] = await Promise.all([this.#registry.metrics(), this.#node.host.metrics()])
    return reported.length === 0 ? own : `${own}\n${await textOfFamilies(reported)}`
  }

  /** The first call begins to take samples. */
  history(): History {
    this.#history ??= new History(this.#node)
    return this.#history
  }

  bucketUse(): BucketUse {
    const seconds = (clock.monotonicMs() - this.#startedAt) / 1000
    return { seconds, requests: { ...this.#bucketRequests } }
  }

  close(): void {
    this.#history?.close()
    this.#loopDelay.disable()
  }

  #addNode(): void {
    const { clusterId, nodeId, version } = this.#status
    this.#scraped('gauge', 'waymark_info', 'Always 1', ['cluster_id', 'node_id'], () => [
      [1, clusterId, nodeId],
    ])
    this.#scraped('gauge', 'waymark_build_info', 'Always 1', ['version'], () => [[1, version]])
    this.#scraped('gauge', 'waymark_data_format', 'The data format that is written', [], () => [
      [this.#status.dataFormat],
    ])
    for (const [name, [help, read]] of Object.entries(GAUGES)) {
      this.#scraped('gauge', name, help, [], () => [[read(this.#status, this.#node)]])
    }
    for (const [name, [help, read]] of Object.entries(COUNTERS)) {
      this.#scraped('counter', name, help, [], () => [[read(this.#status, this.#node)]])
    }
    const busyThreads = this.#node.io.busyMeter()
    const busyHelp = 'I/O threads at work, on average since the last scrape'
    this.#scraped('gauge', 'waymark_io_threads_busy', busyHelp, [], () => [[busyThreads()]])
    const help = 'Percentiles since the last scrape of how late the event loop was'
    this.#scraped('gauge', 'waymark_event_loop_delay_seconds', help, ['percentile'], () =>
      this.#takeLoopDelays(),
    )
  }

  #takeLoopDelays(): Sample[] {
    const delays = DELAY_PERCENTILES.map((percentile): Sample => {
      // What is measured is the time from one interval's end to the next.
      const delayMs = this.#loopDelay.percentile(percentile) / 1e6 - DELAY_INTERVAL_MS
      return [Math.max(0, delayMs) / 1000, percentile]
    })
    this.#loopDelay.reset()
    return delays
  }

  #addThreads(): void {
    const help = 'Time for which the main thread and each shard worker have been at work'
    this.#scraped('counter', 'waymark_thread_busy_seconds_total', help, ['thread'], () => {
      const { mainMs, workersMs } = busyTimes(this.#node.threads)
      const workers = workersMs.map((ms, worker): Sample => [ms / 1000, `worker-${worker}`])
      return [[mainMs / 1000, 'main'], ...workers]
    })
  }

  #addShards(): void {
    this.#scraped('gauge', 'waymark_shard_role', 'Always 1', ['shard', 'role'], () =>
      this.#status.shards.map(({ shard, role }) => [1, shard, role]),
    )
    for (const [name, [help, read]] of Object.entries(SHARD_GAUGES)) {
      this.#scraped('gauge', name, help, ['shard'], () =>
        this.#status.shards.flatMap((shard): Sample[] => {
          const value = read(shard, this.#node)
          return value === null ? [] : [[value, shard.shard]]
        }),
      )
    }
    for (const [name, [help, read]] of Object.entries(LEVEL_GAUGES)) {
      this.#scraped('gauge', name, help, ['shard', 'level'], () =>
        this.#status.shards.flatMap(({ shard, levels }) =>
          levels.map((level): Sample => [read(level), shard, level.level]),
        ),
      )
    }
  }

  #addNetwork(): void {
    const { health, nodeId } = this.#node.clusterNode
    const tripHelp =
      'The median of the last five round trips to a member that responds; 0 for this node'
    this.#scraped('gauge', 'waymark_member_round_trip_seconds', tripHelp, ['member'], () => [
      [0, nodeId],
      ...health.roundTrips.list().map((trip): Sample => [trip.roundTripMs / 1000, trip.nodeId]),
    ])
    const help = 'Connections between members that were rejected or broken'
    this.#scraped('counter', 'waymark_network_incidents_total', help, ['incident'], () =>
      Object.entries(this.#status.network?.incidents ?? {}).map(([name, count]) => [count, name]),
    )
  }

  #addTroubles(): void {
    const count = (part: Trouble['part'], state: Trouble['state'], nodeId?: number): number =>
      (this.#status.troubles ?? []).filter(
        one => one.part === part && one.state === state && one.nodeId === nodeId,
      ).length
    const help = '1 while a part of this node makes no progress, or has made none lately'
    this.#scraped('gauge', 'waymark_trouble', help, ['part', 'state'], () =>
      OWN_PARTS.flatMap(part => STATES.map((state): Sample => [count(part, state), part, state])),
    )
    const cutHelp = '1 while this node cannot reach a member that others reach'
    this.#scraped('gauge', 'waymark_link_cut', cutHelp, ['member'], () =>
      this.#node.clusterNode
        .memberStatus()
        .map(({ nodeId }) => [count('link', 'sick', nodeId), nodeId]),
    )
  }

  #addCertificates(): void {
    if (this.#node.tls === undefined) return
    const { ends } = new Certificates(this.#node.tls, 'cluster.tls')
    const help = 'When the first certificate in the cert or ca of cluster.tls expires'
    this.#scraped('gauge', 'waymark_certificate_expiry_timestamp_seconds', help, ['part'], () =>
      ends.map(([part, seconds]) => [seconds, part]),
    )
  }

  #addCalls(): void {
    this.#node.calls.prepareCounting()
    for (const counts of this.#node.threadCounts()) counts.turnOn()
    this.#scraped('counter', 'waymark_calls_total', 'Calls that have ended', ['call', 'code'], () =>
      CALL_NAMES.flatMap((call, number) =>
        OUTCOMES.flatMap((code, outcome): Sample[] => {
          const count = this.#total.ended(number, outcome)
          return count > 0 || code === 'OK' ? [[count, call, code]] : []
        }),
      ),
    )
    const rowsHelp = 'Rows of the batch calls that have succeeded'
    this.#scraped('counter', 'waymark_call_rows_total', rowsHelp, ['call'], () =>
      CALL_NAMES.filter(call => CALL_TRAITS[call].rowsOf).map(call => [
        this.#total.rows(CALL_NAMES.indexOf(call)),
        call,
      ]),
    )
    const readsHelp = 'Reads by where the result was found'
    this.#scraped('counter', 'waymark_reads_total', readsHelp, ['from'], () =>
      (['memory', 'files', 'worker'] as const).map(from => [this.#total[from], from]),
    )
  }

  /** The steps of writes and reads, and the writes to the log. */
  #addSteps(): void {
    const { threads, disk, clusterNode } = this.#node
    const { shards, counts } = threads
    addCountedHistograms(this.#registry, () => this.#total)
    for (const { acknowledgements } of shards) {
      acknowledgements.writeTimer = new WriteTimer(counts, () => disk.drained())
    }
    const confirmed = clusterNode.members?.reads
    if (confirmed) confirmed.onConfirmed = time => counts.addTime(STEP.readConfirmed, time)
    const help = 'Time of a write to the log with its sync'
    const log = this.#histogram('waymark_log_write_duration_seconds', help)
    disk.timeRounds(time => {
      log.observe(time)
      this.#history?.onLogWrite(time)
    })
  }

  #addBucket(): void {
    const tasks = this.#histogram(
      'waymark_io_task_duration_seconds',
      'Time of a task of the I/O pool, with the wait for a thread',
      'task',
    )
    const requests = this.#histogram(
      'waymark_bucket_request_duration_seconds',
      'Time of a request to the bucket',
      'request',
    )
    const failures = this.#counter(
      'waymark_bucket_request_failures_total',
      'Requests to the bucket that have failed',
      'request',
    )
    const bytes = this.#counter(
      'waymark_bucket_bytes_total',
      'Bytes of objects that requests have put or read',
      'request',
    )
    this.#node.io.observer = {
      onTask: (task, time) => tasks.observe({ task }, time),
      onRequest: ({ name: request, isFailed, sizeBytes, seconds }) => {
        requests.observe({ request }, seconds)
        failures.inc({ request }, Number(isFailed))
        bytes.inc({ request }, sizeBytes)
        this.#bucketRequests[request] = (this.#bucketRequests[request] ?? 0) + 1
        this.#history?.onBucketRequest()
      },
    }
  }

  #histogram<L extends string>(name: string, help: string, label?: L): Histogram<L> {
    const labelNames = label === undefined ? [] : [label]
    const registers = [this.#registry]
    return new this.#client.Histogram({ name, help, labelNames, registers, buckets: [...BUCKETS] })
  }

  #counter<L extends string>(name: string, help: string, label: L): Counter<L> {
    const registers = [this.#registry]
    return new this.#client.Counter({ name, help, labelNames: [label], registers })
  }

  /** A metric whose values are read at each scrape. */
  #scraped(
    type: 'counter' | 'gauge',
    name: string,
    help: string,
    labelNames: readonly string[],
    read: () => readonly Sample[],
  ): void {
    const collect = (): void => {
      metric.reset()
      for (const [value, ...labels] of read()) metric.labels(...labels.map(String)).inc(value)
    }
    const { Counter, Gauge } = this.#client
    const options = { name, help, labelNames, collect, registers: [this.#registry] }
    const metric = type === 'counter' ? new Counter(options) : new Gauge(options)
  }
}
