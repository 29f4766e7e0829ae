/**
 * Replaces runs of extents by one extent each. It reads one job at a time, while the objects of
 * earlier jobs are uploaded.
 *
 * Invariants
 *  1. A new extent has the offsets and the greatest timestamp of the old ones.
 *  2. An offset's records never change, so two nodes need no fence. If their rewrites do not line
 *     up, the store rejects the later one.
 *  3. Records take at most MEMORY_BYTES, or a large job's bytes and two objects, unless a single
 *     extent exceeds an object. An upload counts twice, because the store copies it. A leased
 *     buffer is a sixteenth larger at most.
 *  4. A job may have several shards, but a new object has one. A shard fails only its own logs.
 */
import type { NewExtent } from 'waymark'
import { Slots, unlessAborted } from 'waymark/internal'
import { inParts } from '../../base/write-room.ts'
import { release } from '../../memory/buffer-pool.ts'
import { RecordBatch } from '../../protocol/record-batch.ts'
import { groupBy } from '../collections.ts'
import { isConflict, MIB } from '../parts.ts'
import { type Copy, GET_BYTES_AT_ONCE, JobReader } from './copies.ts'
import { InFlight } from './in-flight.ts'
import { bytesOfJob, bytesOfRun, type Job } from './jobs.ts'
import type { Round, Rule } from './round.ts'
import { isSmall, type MaintainedLog, REPLACED_MAX, type Run, timeOf } from './runs.ts'

const MEMORY_BYTES = 80 * MIB
/** A larger object is uploaded in parts, each of which costs a PUT. */
const OBJECT_BYTES_MAX = 16 * MIB
const PUTS_AT_ONCE = 12

export class Rewriter {
  readonly #round: Round
  readonly #rule: Rule
  readonly #uploads = new InFlight(MEMORY_BYTES)
  /** Appends wait behind one replacement at most. */
  readonly #commits = new Slots(1)

  constructor(round: Round, rule: Rule) {
    this.#round = round
    this.#rule = rule
  }

  /** Leaves out the logs that another program has compacted, whose offsets have gaps. */
  async rewritable(runs: readonly Run[]): Promise<Run[]> {
    const round = this.#round
    const plain = new Set<MaintainedLog>()
    const all = new Set(runs.map(({ log }) => log))
    for (const [shard, logs] of groupBy(all, ({ route }) => route.shard)) {
      const specs = logs.map(({ route, nextOffset }) => {
        return { topicPartition: route, minExtentBytes: 0, minOffset: nextOffset }
      })
      const infos = await round.attempt(this.#rule, shard, () =>
        round.parts.store.getLevelingInfo(specs, round.reading),
      )
      for (const [i, log] of logs.entries()) {
        if (infos === undefined) log.hasFailed = true
        else if ('epoch' in infos[i] && infos[i].epoch === 0) plain.add(log)
      }
    }
    return runs.filter(({ log }) => plain.has(log))
  }

  /** Failures of the bucket and of commits go to the round and to the runs' logs. */
  async run(jobs: readonly Job[]): Promise<void> {
    try {
      for (const job of jobs) {
        for (const { log } of job) log.hasFailed ||= !this.#round.leads(log.route.shard)
        await this.#begin(job.filter(one => !one.log.hasFailed))
      }
    } finally {
      await this.#uploads.drained()
    }
  }

  /** Resolves when the job's last upload has begun. */
  async #begin(job: Job): Promise<void> {
    const uploads = this.#uploads
    uploads.bytesMax = Math.max(MEMORY_BYTES, bytesOfJob(job) + 2 * OBJECT_BYTES_MAX)
    await uploads.roomFor(GET_BYTES_AT_ONCE)
    const room = uploads.roomFor(GET_BYTES_AT_ONCE + bytesOfJob(job))
    const objects = objectsOf(await new JobReader(this.#round, this.#rule).read(job, room))
    let waitingBytes = bytesOfJob(objects.flat())
    // An object leaves the list, so that its memory goes with its upload.
    while (objects.length > 0) {
      const sizeBytes = bytesOfJob(objects[0])
      const neededBytes = Math.max(2 * sizeBytes, MEMORY_BYTES / PUTS_AT_ONCE)
      waitingBytes -= sizeBytes
      await uploads.roomFor(waitingBytes + neededBytes)
      uploads.add(neededBytes, this.#replace(objects.shift() as Copy[]))
    }
  }

  async #replace(copies: readonly Copy[]): Promise<void> {
    try {
      await this.#write(copies)
      // After a failure the store may still read the bytes, so they are left to the collector.
      for (const { bytes } of copies) release(bytes)
    } catch (error) {
      for (const { log } of copies) log.hasFailed = true
      // In a conflict, another node has rewritten or truncated one of the logs meanwhile.
      if (isConflict(error)) this.#round.behind.add(this.#rule)
      else this.#round.onError(this.#rule, error, { shard: copies[0].log.route.shard })
    }
  }

  async #write(copies: readonly Copy[]): Promise<void> {
    const { parts, report, writing } = this.#round
    const { store, observer, closing: signal } = parts
    let sizeBytes = 0
    const extents = copies.map(({ log, extents: old, bytes }): NewExtent => {
      const position = sizeBytes
      sizeBytes += bytes.length
      return {
        topicPartition: log.route,
        baseOffset: new RecordBatch(bytes).baseOffset,
        lastOffset: old[old.length - 1].lastOffset,
        maxTimestamp: old.reduce((greatest, one) => Math.max(greatest, timeOf(one)), 0),
        position,
        sizeBytes: bytes.length,
      }
    })
    const objectId = await store.newObjectId(extents[0].topicPartition, { signal })
    const pieces = copies.map(({ bytes }) => bytes)
    observer.counts.bucketRequests.upkeep++
    const options = { priority: 'upkeep', lend: true, awaitRunning: true, ...writing } as const
    await unlessAborted(store.objects.put(objectId, pieces, options), signal)
    observer.counts.upkeep[this.#rule].writtenBytes += sizeBytes
    const objects = [{ objectId, footerPosition: sizeBytes, sizeBytes, extents }]
    // Only log compaction raises an epoch.
    const expectedEpochs = extents.map(({ topicPartition }) => ({ topicPartition, epoch: 0 }))
    await this.#commits.run(() =>
      store.replaceObjects({ objects, expectedEpochs }, { skipRefused: true, ...writing }),
    )
    for (const copy of copies) report.rewrittenExtents += copy.extents.length
    report.writtenObjects++
    report.writtenBytes += sizeBytes
  }
}

/**
 * The store takes one extent of a partition in an object. An object's extents should also go
 * together, so it has topics with the same limits, and either only small extents or none.
 */
function objectsOf(copies: readonly Copy[]): Copy[][] {
  // A large job leaves little memory for its uploads, and smaller objects free that sooner.
  const bytesMax = 2 * bytesOfJob(copies) > MEMORY_BYTES ? OBJECT_BYTES_MAX / 2 : OBJECT_BYTES_MAX
  const counts = new Map<MaintainedLog, number>()
  const groups = groupBy(copies, ({ log, bytes }) => {
    const { topic } = log
    const nth = counts.get(log) ?? 0
    counts.set(log, nth + 1)
    const limits = `${topic.retentionMs} ${topic.retentionBytes}`
    return `${log.route.shard} ${nth} ${limits} ${isSmall(bytes.length, topic)}`
  })
  return [...groups.values()]
    .flatMap(group => inParts(group, bytesMax, bytesOfRun))
    .flatMap(some => inParts(some, REPLACED_MAX, ({ extents }) => extents.length))
}
