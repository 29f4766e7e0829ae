/**
 * Runs the jobs of all rules in the order in which they come, so that none starves. Jobs of one
 * pass may overlap, as far as memory allows: one reads while another uploads or commits.
 *
 * Invariants
 *  1. Jobs of different passes never overlap, because they might rewrite the same extents.
 *  2. The jobs' extents and their transfers together take at most the share `upkeepBytes`, unless a
 *     single extent or object exceeds its part of that.
 */
import { MetastoreError, roomOf } from 'waymark'
import { sleep } from 'waymark/internal'
import { GAPS_SHARE_MAX, Job } from './job.ts'
import type { RuleName, UpkeepParts } from './parts.ts'
import { Room } from './room.ts'

const MIB = 1024 * 1024
const JOB_BYTES_MAX = 32 * MIB
/** A place is the memory for a job of the usual size. */
const PLACES_MAX = 8
/** The store's transfers share 256 MiB, of which clients need the most. */
const TRANSFER_BYTES_MAX = 96 * MIB
/** One write of the metastore replaces all extents of a job, and other writes wait for it. */
const JOB_EXTENTS_MAX = 20_000
/** In that write: the rows of an extent, of its old object, and of its new one or its partition. */
const EXTENT_ROOM = roomOf({ replacedExtents: 1 })

export class JobQueue {
  /** The bytes of extents that a job of the usual size takes. */
  readonly jobBytesMax: number
  readonly jobExtentsMax: number
  /** So many jobs of that size run at a time. A larger job takes several places. */
  readonly places: number
  /** The bytes of extents that the largest job takes, which then runs alone. */
  readonly largeJobBytesMax: number
  readonly #closing = new AbortController()
  readonly #broker: UpkeepParts
  readonly #running = new Set<Job>()
  /** A rule waits for its jobs, so each has at most `places` of them here. */
  readonly #jobs: Room
  /** The bytes of GETs, and the store's copies of PUTs. */
  readonly #transfers: Room

  constructor(broker: UpkeepParts) {
    this.#broker = broker
    const { upkeepBytes: bytesMax } = broker.options.memory
    // Besides its extents, a job has the gaps between them, and the copies for its uploads.
    this.jobBytesMax = Math.min(JOB_BYTES_MAX, Math.floor(bytesMax / 4))
    // Overlap hides a bucket's latency. On this machine, it would only take more from clients.
    const isLocal = ['directory', 'memory'].includes(broker.store.bucketKind)
    const fittingBytes = Math.floor((bytesMax - this.jobBytesMax) * (1 - GAPS_SHARE_MAX))
    this.largeJobBytesMax = Math.min(fittingBytes, (isLocal ? 1 : PLACES_MAX) * this.jobBytesMax)
    this.places = Math.floor(this.largeJobBytesMax / this.jobBytesMax)
    this.#jobs = new Room(this.places)
    this.#transfers = this.#transfersBeside(this.places * this.jobBytesMax)
    const fitting = Math.floor(broker.store.writeRoomMax / EXTENT_ROOM)
    this.jobExtentsMax = Math.min(JOB_EXTENTS_MAX, fitting)
    const usedBytes = (): number => [...this.#running].reduce((sum, job) => sum + job.heldBytes, 0)
    broker.counts.memory.set('upkeep', { bytesMax, usedBytes })
  }

  /**
   * Runs a job that has the whole share to itself.
   * @throws the error of `work`; MetastoreError CLOSED
   */
  runAlone<T>(rule: RuleName, work: (job: Job) => Promise<T>): Promise<T> {
    return this.#jobs.run(this.places, () => this.#runNow(rule, this.jobBytesMax, work))
  }

  /**
   * Runs a job that holds only the extents which it reads, beside others of its pass.
   * @throws as runAlone()
   */
  run<T>(
    pass: object,
    rule: RuleName,
    sizeBytes: number,
    work: (job: Job) => Promise<T>,
  ): Promise<T> {
    const places = Math.max(1, Math.ceil(sizeBytes / this.jobBytesMax))
    const bytesMax = Math.min(places * this.jobBytesMax, this.largeJobBytesMax)
    return this.#jobs.run(places, () => this.#runNow(rule, bytesMax, work), pass)
  }

  async #runNow<T>(rule: RuleName, bytesMax: number, work: (job: Job) => Promise<T>): Promise<T> {
    if (this.isClosed) throw new MetastoreError('CLOSED', 'the broker is closing')
    const exceedsPlaces = bytesMax > this.places * this.jobBytesMax
    const transfers = exceedsPlaces ? this.#transfersBeside(bytesMax) : this.#transfers
    const job = new Job(this.#broker, rule, bytesMax, transfers)
    this.#running.add(job)
    let isDone = false
    try {
      const outcome = await work(job)
      isDone = true
      return outcome
    } finally {
      this.#running.delete(job)
      job.end(isDone)
    }
  }

  /** The memory that so many bytes of extents, with their gaps, leave of the share. */
  #transfersBeside(extentBytes: number): Room {
    const leftBytes = this.#broker.options.memory.upkeepBytes - extentBytes / (1 - GAPS_SHARE_MAX)
    return new Room(Math.min(TRANSFER_BYTES_MAX, leftBytes))
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted
  }

  /** Aborts when the queue is closed. */
  get signal(): AbortSignal {
    return this.#closing.signal
  }

  /** @throws when the queue is closed, at once */
  rest(ms: number): Promise<void> {
    return sleep(ms, { signal: this.#closing.signal })
  }

  close(): void {
    this.#closing.abort()
    for (const job of this.#running) job.abort()
  }
}
