/**
 * Appends the batches of the leaderless topics of Waymark's own broker. They have had the broker's
 * memory, checks, shedder and queue, so only the uploader and committer are those of the library.
 *
 * Invariants
 *  1. Both kinds of topic get room in one window (upload-window.ts), so neither starves the other.
 *  2. An object is a copy of its batches, and counts against the memory of Produce requests.
 *  3. A batch is committed only when the bucket has its topic, without which a restore loses it.
 *  4. Without batches, it makes no request and has no timer.
 */
import { setMaxListeners } from 'node:events'
import type { Logger, Metastore } from 'waymark'
import type { LongWork } from '../../base/long-work.ts'
import type { Logs } from '../../log/logs.ts'
import { UNSTAMPED } from '../../log/producers/stored-batches.ts'
import type { Uploads } from '../../log/upload/uploads.ts'
import { hold } from '../../memory/buffer-pool.ts'
import type { Counts } from '../../metrics/counts.ts'
import type { MemoryBudget } from '../../network/memory-budget.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import type { Topic, TopicRegistry } from '../../topics/registry.ts'
import { Observer } from '../observer.ts'
import { asKafkaError } from '../parts.ts'
import type { ProduceResult } from '../types.ts'
import { Committer } from './committer.ts'
import { checkProducer, Sequences } from './sequences.ts'
import type { UploadParts } from './upload-parts.ts'
import { type Entry, Uploader } from './uploader.ts'

interface Parts {
  readonly store: Metastore
  readonly topics: Pick<TopicRegistry, 'shipped'>
  readonly logs: Pick<Logs, 'uploads' | 'extents'>
  readonly longWork: Pick<LongWork, 'run'>
  readonly counts: Counts
  readonly logger: Logger
  /** false: the bucket ends with the broker, so no tail is awaited. */
  readonly isRestorable: boolean
}

export class BrokerIntake {
  /** The memory of Produce requests. The listener has it. */
  memory: MemoryBudget | undefined
  readonly sequences: Sequences
  readonly #parts: Parts
  readonly #uploads: Uploads
  readonly #uploader: Uploader
  readonly #deadline = new AbortController()
  /** The batches without a result. */
  readonly #open = new Set<Entry>()
  readonly #shipments = new WeakMap<Topic, Promise<void>>()
  #onDrained: (() => void) | undefined

  constructor(parts: Parts) {
    const { uploads, extents } = parts.logs
    const { signal } = this.#deadline
    // Each commit and each search for a retry listens.
    setMaxListeners(0, signal)
    const own: UploadParts = {
      ...{ store: parts.store, longWork: parts.longWork, closing: signal, deadline: signal },
      observer: new Observer(parts.logger, parts.counts),
      cache: extents.pieces,
      loader: { search: (extent, _offset, _signal, use) => extents.search(extent, use) },
      options: {
        get objectBytesMax(): number {
          return uploads.objectBytes
        },
      },
      memory: () => this.memory,
    }
    this.#parts = parts
    this.#uploads = uploads
    this.sequences = new Sequences(own)
    this.#uploader = new Uploader(
      own,
      uploads,
      new Committer(own, this.sequences, uploads.interval),
    )
    uploads.runs.add(this.#uploader)
  }

  get hasRoom(): boolean {
    const { waitingBytes, uploads } = this.#uploader
    const { window } = this.#uploads
    return waitingBytes < window.slotBytes && window.hasRoom(uploads.isIdle)
  }

  /**
   * @param batch has passed its checks
   * @param sent `arrival` is `sequences.mark` when the batch came
   * @throws KafkaError
   */
  append(
    topic: Topic,
    partition: number,
    batch: RecordBatch,
    sent: Pick<Entry, 'arrival' | 'isTrusted'>,
  ): Promise<ProduceResult> {
    return new Promise((resolve, reject) => {
      if (this.#onDrained !== undefined) {
        throw new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, 'the broker is closing')
      }
      checkProducer(batch)
      const { store, isRestorable } = this.#parts
      const end = (): void => {
        this.#open.delete(entry)
        if (this.#open.size === 0) this.#onDrained?.()
      }
      const entry: Entry = {
        route: store.route({ topicId: topic.topicId, partition }),
        batch,
        sizeBytes: batch.bytes.length,
        producerId: batch.producerId,
        checksum: batch.checksum,
        arrival: sent.arrival,
        isTrusted: sent.isTrusted,
        awaitsTail: isRestorable && topic.configs.awaitsTail,
        prerequisite: this.#shipping(topic),
        isAppended: false,
        settle: result => {
          resolve(result)
          end()
        },
        fail: error => {
          reject(asKafkaError(error, ERROR.REQUEST_TIMED_OUT))
          end()
        },
      }
      batch.assign(UNSTAMPED, -1)
      hold(batch.bytes)
      this.#open.add(entry)
      this.#uploader.add(entry)
      this.#uploads.onGathered()
    })
  }

  /** Clients can see a topic before the bucket has it. */
  #shipping(topic: Topic): Promise<void> {
    const known = this.#shipments.get(topic)
    if (known !== undefined) return known
    const shipping = this.#parts.topics.shipped()
    this.#shipments.set(topic, shipping)
    shipping.catch(() => this.#shipments.delete(topic))
    return shipping
  }

  /** Commits what was appended, and takes no more. Call it once. */
  close(): Promise<void> {
    return new Promise(resolve => {
      this.#onDrained = resolve
      if (this.#open.size === 0) resolve()
      else this.#uploader.sealAll()
    })
  }

  /** Gives up the batches that close() has not committed in time. No write begins afterwards. */
  abort(): void {
    const late = new KafkaError(ERROR.REQUEST_TIMED_OUT, 'the broker was closed before the commit')
    this.#deadline.abort(late)
    for (const entry of this.#open) entry.fail(late)
  }
}
