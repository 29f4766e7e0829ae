/**
 * Brings the batches of one shard to the bucket, and commits them.
 *
 *   batches ─▶ open objects ─▶ sealed objects: uploaded side by side ─▶ committed in their order
 *
 * Invariants
 *  1. Objects are committed in the order in which they were sealed. If the upload of one failed,
 *     its partitions are dropped first: a later extent of them would leave a gap.
 *  2. A commit carries the term of this leadership: a late one cannot reach the log behind the back
 *     of the next leader.
 *  3. Each extent is settled once: committed, or refused with a KafkaError.
 */

import { randomUUID } from 'node:crypto'
import { type AddObjectsResult, type Metastore, MetastoreError, type NewObject } from 'waymark'
import { clock, sleep } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import { Extent, ObjectBody } from './object-body.ts'
import { type BatchWriter, type PartitionLog, PRODUCER_ROWS } from './partition-log.ts'
import type { Seal, UploadRounds } from './upload-rounds.ts'
import type { Uploads } from './uploads.ts'

/** Uploads of one shard that run side by side. */
const UPLOADS_MAX = 8
/** Uploaded objects that one call commits. */
const COMMIT_OBJECTS_MAX = 16
/** After this time of failures the producers are told to send again. */
const COMMIT_DEADLINE_MS = 30_000
const COMMIT_AGAIN_MS = 50

interface OpenObject {
  readonly extents: Map<PartitionLog, Extent>
  sizeBytes: number
}

interface SealedObject {
  readonly extents: readonly Extent[]
  readonly footerPosition: number
  readonly sizeBytes: number
  /** Resolves with the id, or with why the upload has failed. */
  readonly uploaded: Promise<string | KafkaError>
  /** What `uploaded` has resolved with. */
  outcome: string | KafkaError | undefined
}

export class ShardLog implements BatchWriter {
  readonly term: number
  readonly #store: Metastore
  readonly #uploads: Uploads
  readonly #rounds: UploadRounds
  readonly #objectBytesMax: number
  /** The last one takes batches until it is full. The others wait for their upload. */
  readonly #open: OpenObject[] = []
  readonly #sealed: SealedObject[] = []
  #uploadsUnderWay = 0
  #committing: Promise<void> | undefined
  #dropped: KafkaError | undefined

  constructor(
    store: Metastore,
    term: number,
    uploads: Uploads,
    rounds: UploadRounds,
    objectBytesMax: number,
  ) {
    this.#store = store
    this.term = term
    this.#uploads = uploads
    this.#rounds = rounds
    this.#objectBytesMax = objectBytesMax
  }

  get isDropped(): boolean {
    return this.#dropped !== undefined
  }

  write(log: PartitionLog, batch: RecordBatch): Promise<void> {
    if (this.#dropped !== undefined) {
      log.drop(this.#dropped)
      return Promise.reject(this.#dropped)
    }
    let object = this.#open.at(-1)
    if (object === undefined || this.#isFull(object)) {
      object = { extents: new Map(), sizeBytes: 0 }
      this.#open.push(object)
    }
    let extent = object.extents.get(log)
    if (extent === undefined) {
      extent = new Extent(log, batch.baseOffset)
      object.extents.set(log, extent)
    }
    extent.add(batch)
    object.sizeBytes += batch.bytes.length
    this.#sealSoon()
    return extent.committing
  }

  #isFull({ sizeBytes }: OpenObject): boolean {
    return sizeBytes >= this.#objectBytesMax
  }

  // ---------------------------------------------------------------- sealing

  /** Seals full objects now, and the last one in the next round. */
  #sealSoon(): void {
    while (this.#canUpload && this.#isFull(this.#open[0])) {
      this.#sealNow()
      this.#rounds.restart(this.#seal)
    }
    if (this.#canUpload) this.#rounds.join(this.#seal)
    else this.#rounds.leave(this.#seal)
  }

  get #canUpload(): boolean {
    return this.#open.length > 0 && this.#uploadsUnderWay < UPLOADS_MAX
  }

  readonly #seal: Seal = () => {
    const extents: Extent[] = []
    for (const [log, extent] of this.#open.shift()?.extents ?? []) {
      if (log.dropped === undefined) extents.push(extent)
      else extent.refuse(log.dropped)
    }
    if (extents.length === 0) return undefined
    return { extents, upload: body => this.#upload(extents, body) }
  }

  /** Uploads the first open object outside of a round. */
  #sealNow(): void {
    const sealed = this.#seal()
    void sealed?.upload(new ObjectBody(sealed.extents))
  }

  #upload(extents: readonly Extent[], body: ObjectBody): Promise<void> {
    const { footerPosition, sizeBytes, pieces } = body
    const uploaded = body.holding(() => this.#uploads.put(extents[0].log.handle, pieces))
    const object: SealedObject = {
      extents,
      footerPosition,
      sizeBytes,
      uploaded,
      outcome: undefined,
    }
    this.#uploadsUnderWay++
    const ended = uploaded.then(outcome => {
      object.outcome = outcome
      this.#uploadsUnderWay--
      this.#sealSoon()
    })
    this.#sealed.push(object)
    this.#committing ??= this.#commitAll()
    return ended
  }

  // ---------------------------------------------------------------- committing

  async #commitAll(): Promise<void> {
    while (this.#sealed.length > 0) {
      await this.#sealed[0].uploaded
      const count = this.#sealed.findIndex(({ outcome }) => outcome === undefined)
      const uploaded = count === -1 ? this.#sealed.length : Math.max(1, count)
      await this.#commit(this.#sealed.splice(0, Math.min(uploaded, COMMIT_OBJECTS_MAX)))
    }
    this.#committing = undefined
  }

  async #commit(objects: readonly SealedObject[]): Promise<void> {
    for (const { outcome, extents } of objects) {
      if (outcome instanceof KafkaError) for (const { log } of extents) log.drop(outcome)
    }
    /** Those of a partition follow each other. */
    const committed = new Map<PartitionLog, Extent[]>()
    for (const extent of objects.flatMap(({ extents }) => extents)) {
      const { log } = extent
      const group = committed.get(log)
      if (log.dropped !== undefined) extent.refuse(log.dropped)
      else if (group === undefined) committed.set(log, [extent])
      else group.push(extent)
    }
    if (committed.size === 0) return
    const refuse = (log: PartitionLog, error: KafkaError): void => {
      log.drop(error)
      for (const extent of committed.get(log) ?? []) extent.refuse(error)
      committed.delete(log)
    }
    try {
      const result = await this.#addObjects(requestOf(objects, committed))
      const names = [...result.correctedNextOffsets, ...(result.refused ?? [])]
      for (const log of committed.keys()) {
        const { topicId, partition } = log.handle
        const isRefused = names.some(
          ({ topicPartition: name }) => name.topicId === topicId && name.partition === partition,
        )
        if (isRefused) {
          refuse(log, new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, 'the append was refused'))
        }
      }
    } catch (error) {
      this.drop(error as KafkaError)
      for (const log of committed.keys()) refuse(log, error as KafkaError)
    }
    for (const [log, extents] of committed) {
      for (const { batches, producerIds, commit } of extents) {
        // The leadership may have ended meanwhile. The batches are committed all the same.
        if (log.dropped === undefined) log.onCommitted(batches, producerIds)
        commit()
      }
    }
  }

  /** Makes the same call again until it is known whether it was applied. @throws KafkaError */
  async #addObjects(request: AddRequest): Promise<AddObjectsResult> {
    const requestId = randomUUID()
    const options = {
      requestId,
      leaderTerm: this.term,
      skipRefused: true,
      overload: 'wait',
    } as const
    const deadline = clock.monotonicMs() + COMMIT_DEADLINE_MS
    for (;;) {
      try {
        return await this.#store.addObjects(request, options)
      } catch (error) {
        const { code, message } = error as MetastoreError
        const isTransient =
          error instanceof MetastoreError && (error.retryable || code === 'INDETERMINATE')
        if (!isTransient) throw new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, message)
        if (clock.monotonicMs() > deadline) throw new KafkaError(ERROR.REQUEST_TIMED_OUT, message)
        await sleep(COMMIT_AGAIN_MS)
      }
    }
  }

  // ---------------------------------------------------------------- the end

  /** Refuses all batches that are not being committed: this broker does not lead any more. */
  drop(error: KafkaError): void {
    if (this.#dropped !== undefined) return
    this.#dropped = error
    this.#rounds.leave(this.#seal)
    for (const { extents } of [...this.#sealed.splice(0), ...this.#open.splice(0)]) {
      for (const { log, refuse } of extents.values()) {
        log.drop(error)
        refuse(error)
      }
    }
  }

  /** Commits what was written, and takes no more. */
  async close(): Promise<void> {
    while (this.#open.length > 0 || this.#committing !== undefined) {
      this.#sealNow()
      await this.#committing
    }
    this.drop(new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, 'the broker is closing'))
  }
}

type AddRequest = Parameters<Metastore['addObjects']>[0]

/** @param committed the extents to commit; the objects may also have some of dropped partitions */
function requestOf(
  objects: readonly SealedObject[],
  committed: ReadonlyMap<PartitionLog, readonly Extent[]>,
): AddRequest {
  const added: NewObject[] = []
  for (const { outcome, extents, footerPosition, sizeBytes } of objects) {
    const kept = extents.filter(({ log }) => committed.has(log))
    if (typeof outcome === 'string' && kept.length > 0) {
      added.push({ objectId: outcome, footerPosition, sizeBytes, extents: kept })
    }
  }
  const terms: AddRequest['terms'] = []
  const records: NonNullable<AddRequest['records']> = []
  for (const [log, extents] of committed) {
    const { handle: topicPartition, term } = log
    terms.push({ topicPartition, terms: [{ term, startOffset: extents[0].baseOffset }] })
    const producerIds = new Set(extents.flatMap(extent => [...extent.producerIds]))
    if (producerIds.size === 0) continue
    const operations = log.producerRows(producerIds, extents[extents.length - 1].lastOffset + 1)
    records.push({ topicPartition, kind: PRODUCER_ROWS, operations })
  }
  return { objects: added, terms, records }
}
