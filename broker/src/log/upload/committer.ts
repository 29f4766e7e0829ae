/**
 * Commits the sealed objects of a run (shard-log.ts) in their order, as their uploads end.
 *
 * Invariants
 *  1. An object is committed only when the bucket knows its id (run-ids.ts) and its topics.
 *  2. A commit carries the term of this leadership: a late one cannot reach the log behind the back
 *     of the next leader.
 *  3. When a run has ended and its shard stays without a leader, the commit in flight is given up.
 *     Its producers get REQUEST_TIMED_OUT, also on a broker that still leads other shards.
 */
import { randomUUID } from 'node:crypto'
import type { AddObjectsResult, Metastore, TopicPartition } from 'waymark'
import { clock, networkLimitMs } from 'waymark/internal'
import { inTurns } from '../../base/in-slices.ts'
import { WAKING, WAKING_MAX } from '../../base/waking.ts'
import type { Counts } from '../../metrics/counts.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { BATCHES_AN_ITEM, type Extent } from './object-body.ts'
import { notWritten } from './outcome.ts'
import { persistently, type Run, type RunIds } from './run-ids.ts'
import {
  type AddRequest,
  type Commit,
  commitOf,
  nextToCommit,
  type SealedObject,
} from './sealed-object.ts'

/** The work (open-objects.ts) of a commit that takes as long as one answer (waking.ts). */
const WORK_AN_ANSWER = 16
/** A commit whose run has ended waits so long for the next leader, which knows its outcome. */
const ELECTION_MS = 2000

interface CommittingRun extends Run {
  readonly writeRoom: number
  drop(error: KafkaError, cause: 'upload' | 'commit'): void
}

export class Committer {
  /** Resolves when no object is left, and never rejects. */
  committing: Promise<void> | undefined
  readonly #store: Metastore
  readonly #run: CommittingRun
  readonly #ids: RunIds
  readonly #counts: Counts
  readonly #topicsShipped: (() => Promise<void>) | undefined
  readonly #sealed: SealedObject[] = []
  /** Ends the wait for the commit in flight. */
  #giveUpCommit: ((error: Error) => void) | undefined

  /** @param topicsShipped resolves when the bucket has all topics that this broker knows */
  constructor(
    store: Metastore,
    run: CommittingRun,
    ids: RunIds,
    counts: Counts,
    topicsShipped: (() => Promise<void>) | undefined,
  ) {
    this.#store = store
    this.#run = run
    this.#ids = ids
    this.#counts = counts
    this.#topicsShipped = topicsShipped
  }

  add(object: SealedObject): void {
    this.#sealed.push(object)
    this.committing ??= this.#commitAll()
  }

  /** The run has ended. Refuses the objects that are not being committed. */
  drop(error: KafkaError): void {
    if (this.committing !== undefined) this.#limitCommit(this.committing)
    for (const { extents } of this.#sealed.splice(0)) refuseSealed(extents, error)
  }

  async #commitAll(): Promise<void> {
    while (this.#sealed.length > 0) {
      const outcome = await this.#sealed[0].uploaded
      if (outcome instanceof KafkaError) this.#run.drop(outcome, 'upload')
      else if (this.#run.dropped === undefined) await this.#commitUploaded()
    }
    this.committing = undefined
  }

  /** Commits the first sealed objects. Until the metastore is called, drop() can refuse them. */
  async #commitUploaded(): Promise<void> {
    const objects = nextToCommit(this.#sealed, this.#run.writeRoom)
    const { ticket } = objects[objects.length - 1]
    const { steps } = this.#counts
    const begunAt = clock.monotonicMs()
    try {
      // Clients can see a topic before the bucket has it.
      const topicsShipped = objects.some(beginsPartition) && this.#topicsShipped?.()
      await Promise.all([ticket.block.shipped, topicsShipped])
      if (this.#run.dropped !== undefined) return
      const commit = await inTurns(commitOf(objects))
      await WAKING.pass(objects.reduce((sum, { work }) => sum + work, 0) / WORK_AN_ANSWER)
      if (this.#run.dropped !== undefined) return
      const shippedAt = steps.ship.addSince(begunAt)
      this.#sealed.splice(0, objects.length)
      await this.#commit(commit)
      steps.commit.addSince(shippedAt)
      this.#ids.onCommitted(ticket)
    } catch (error) {
      this.#run.fail(error)
      for (const { extents } of objects) refuseSealed(extents, error as Error)
    }
  }

  async #commit({ request, extents: committed, leftOut }: Commit): Promise<void> {
    for (const extent of leftOut) refuseSealed([extent], extent.log.dropped as KafkaError)
    if (committed.size === 0) return
    const { correctedNextOffsets, refused = [] } = await this.#addObjects(request)
    const dropped = [...correctedNextOffsets, ...refused]
    const names = new Set(dropped.map(({ topicPartition }) => nameOf(topicPartition)))
    const unwritten: (readonly Extent[])[] = []
    for (const [log, extents] of committed) {
      if (names.size > 0 && names.has(nameOf(log.handle))) {
        unwritten.push(extents)
        continue
      }
      for (const { batches, outcomes } of extents) {
        let pause = WAKING.pass(1 + Math.min(batches.length, WAKING_MAX) / BATCHES_AN_ITEM)
        if (pause !== undefined) await pause
        // The leadership may have ended meanwhile. The batches are committed all the same.
        pause = log.dropped === undefined ? log.onExtent(batches) : undefined
        if (pause !== undefined) await pause
        for (const outcome of outcomes) {
          pause = outcome.commit()
          if (pause !== undefined) await pause
        }
      }
    }
    // No pause from here on: a new state of a refused partition must not find this run.
    if (unwritten.length > 0) refuseSealed(unwritten.flat(), appendRefused())
    if (dropped.length > refused.filter(({ reason }) => reason === 'topic-removed').length) {
      this.#run.drop(appendRefused(), 'commit')
    }
  }

  /** Makes the same call again until it is known whether it was applied. */
  #addObjects(request: AddRequest): Promise<AddObjectsResult> {
    const { fence } = this.#run
    const options = { requestId: randomUUID(), skipRefused: true }
    const adding = persistently(this.#run, () => fence.addObjects(this.#store, request, options))
    return new Promise((resolve, reject) => {
      this.#giveUpCommit = reject
      adding.then(resolve, reject)
    })
  }

  /** The metastore would look for a leader much longer than producers should wait. */
  #limitCommit(committing: Promise<void>): void {
    const { shard } = this.#run
    const check = (): void => {
      if (this.#store.leaderOf(shard) !== undefined) return
      this.#giveUpCommit?.(new Error(`this broker reaches no leader of shard ${shard}`))
    }
    const timer = clock.setInterval(check, networkLimitMs(ELECTION_MS, this.#store)).unref()
    void committing.then(() => clock.clear(timer))
  }
}

function beginsPartition({ extents }: SealedObject): boolean {
  return extents.some(({ baseOffset }) => baseOffset === 0)
}

function nameOf({ topicId, partition }: TopicPartition): string {
  return `${topicId}/${partition}`
}

function appendRefused(): KafkaError {
  return new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, 'the append was rejected')
}

/** Drops the partitions of these extents, and tells their producers that they may be written. */
function refuseSealed(extents: readonly Extent[], cause: Error): void {
  const unknown = new KafkaError(ERROR.REQUEST_TIMED_OUT, cause.message)
  const dropped = notWritten(cause)
  for (const extent of extents) {
    extent.log.onDropped(dropped)
    extent.refuse(unknown)
  }
}
