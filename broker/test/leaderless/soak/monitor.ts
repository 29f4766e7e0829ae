/** Takes the soak's samples from the brokers' metrics, from the bucket and from the system. */
import { createHash } from 'node:crypto'
import { cpus } from 'node:os'
import { megabytes, type Sample, sampleText, type Trend, trendsOf } from '../../soak/samples.ts'
import type { Bucket } from './bucket.ts'
import { BROKERS, type BrokerState, type Cluster } from './cluster.ts'
import { type Load, totalOf } from './load.ts'
import { UPKEEP_MS } from './plan.ts'
import type { Processes } from './processes.ts'

const INTERVAL_MS = 10_000

/** Here `batches` counts records, and `cpuSeconds` is that of the whole machine. */
interface ClusterSample extends Sample {
  /** In the order of BROKERS, and 0 for a killed one. */
  readonly memories: readonly number[]
  readonly backlogSeconds: number
  /** The bucket without the store's own files. */
  readonly recordBytes: number
}

export class Monitor {
  readonly samples: ClusterSample[] = []
  /**
   * The newest metrics, in the order of BROKERS. Older ones are dropped, because the proxy's
   * buffers cause many garbage collections, and on a large heap those slow the brokers down.
   */
  states: readonly (BrokerState | undefined)[] = []
  readonly #cluster: Cluster
  readonly #load: Load
  readonly #firstCpuSeconds = busySeconds()

  constructor(cluster: Cluster, load: Load) {
    this.#cluster = cluster
    this.#load = load
  }

  get last(): ClusterSample {
    return this.samples[this.samples.length - 1]
  }

  /** Some member's round is nearly always running, so only work that outlasts a period counts. */
  get hasBacklog(): boolean {
    return 1000 * this.last.backlogSeconds > UPKEEP_MS
  }

  /** Rejects when the processes end. */
  async run(processes: Processes, bucket: Bucket): Promise<never> {
    for (; ; await processes.sleep(INTERVAL_MS)) {
      this.samples.push(await this.#take(bucket))
      const { backlogSeconds, memories } = this.last
      const details = [
        sampleText(this.last).replace('batches', 'records'),
        `producers ${this.#load.secondsBehind.toFixed()} s behind`,
        `backlog ${backlogSeconds.toFixed()} s`,
        `${bucket.proxy.requests.splice(0).length} requests`,
        `fixed work ${fixedWorkMicroseconds().toFixed()} us`,
        `brokers ${memories.map(megabytes).join(' ')}`,
      ]
      processes.note(details.join(', '))
    }
  }

  /** Each broker's memory has its own trend, because the sum could hide a leak in one. */
  trendsSince(firstSample: number): Trend[] {
    const samples = this.samples.slice(firstSample)
    const memories = BROKERS.map((id, i) => {
      const [memory] = trendsOf(samples.map(one => ({ ...one, residentBytes: one.memories[i] })))
      return { ...memory, text: `broker ${id}: ${memory.text}` }
    })
    // The number of objects is left out, because a busier machine uploads fewer and larger ones.
    const [, , bucketBytes] = trendsOf(samples)
    return [bucketBytes, ...memories]
  }

  async #take(bucket: Bucket): Promise<ClusterSample> {
    const objects = await bucket.listObjects()
    this.states = await Promise.all(BROKERS.map(id => this.#cluster.stateOf(id)))
    const live = this.states.filter(state => state !== undefined)
    const waits = live.flatMap(({ metrics }) => metrics.all('upkeep_wait_seconds'))
    return {
      seconds: (Date.now() - this.#load.startMs) / 1000,
      batches: totalOf(this.#load.producer.nextOffsets),
      residentBytes: sum(live, state => state.residentBytes),
      objects: objects.length,
      bucketBytes: sum(objects, ({ Size = 0 }) => Size),
      recordBytes: sum(objects, ({ Key, Size = 0 }) => (Key?.includes('object/') ? Size : 0)),
      aliveBytes: sum(live, ({ metrics }) => metrics.sum('object_used_bytes')),
      cpuSeconds: busySeconds() - this.#firstCpuSeconds,
      backlogSeconds: Math.max(...waits.map(({ value }) => value)),
      memories: this.states.map(state => state?.residentBytes ?? 0),
    }
  }
}

export function busySeconds(): number {
  return sum(cpus(), ({ times }) => times.user + times.nice + times.sys) / 1000
}

/**
 * Tells a slower machine, such as a guest on a busy host, from brokers that do more work. Each
 * round is shorter than a time slice, so the median leaves out the waits for a core.
 */
function fixedWorkMicroseconds(): number {
  const times = Array.from({ length: 21 }, () => {
    const startMs = performance.now()
    createHash('sha256').update(Buffer.alloc(100_000)).digest()
    return 1000 * (performance.now() - startMs)
  })
  return times.sort((a, b) => a - b)[times.length >> 1]
}

function sum<T>(items: readonly T[], amountOf: (item: T) => number): number {
  return items.reduce((total, item) => total + amountOf(item), 0)
}
