/**
 * Lets the shards whose garbage collection is overdue collect together, in one I/O task.
 *
 * Invariants
 *  1. The task begins after each of its shards has confirmed its term and named its state, so all
 *     that it reads is newer than those states.
 *  2. A shard that fails before that does not stop the others.
 *  3. A shared round takes one slot of the node's collections.
 */
import type {
  CollectedGarbage,
  GarbageCollection,
  GarbageOutcome,
} from '../../shared/bucket/garbage-tasks.ts'
import { decodeError } from '../../shared/bucket/stores/store-messages.ts'
import { nextTurn } from '../../shared/clock.ts'
import type { Slots } from '../base/slots.ts'
import type { IoRunner } from '../threads/io-pool.ts'

/** The task holds the manifests of all its shards, and has a request of each in flight. */
const SHARDS_MAX = 16

/** Deletes a shard's own garbage from the bucket. */
export type CollectBucket = (collection: GarbageCollection) => Promise<CollectedGarbage>

type Member = (collect: CollectBucket) => Promise<void>

export class SharedRounds {
  readonly #io: IoRunner
  readonly #slots: Slots
  /** The members of the newest round, until it begins. */
  #gathering: Member[] | undefined

  constructor(io: IoRunner, slots: Slots) {
    this.#io = io
    this.#slots = slots
  }

  /** @param round a shard's round, which calls `collect` at most once */
  run<T>(round: (collect: CollectBucket) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#nextRound().push(collect => round(collect).then(resolve, reject))
    })
  }

  #nextRound(): Member[] {
    if (this.#gathering !== undefined && this.#gathering.length < SHARDS_MAX) return this.#gathering
    const members: Member[] = []
    this.#gathering = members
    void this.#slots.run(async () => {
      await nextTurn()
      if (this.#gathering === members) this.#gathering = undefined
      await this.#runTogether(members)
    })
    return members
  }

  async #runTogether(members: readonly Member[]): Promise<void> {
    const shards: GarbageCollection[] = []
    const preparing = new Set(members)
    let begin = (): void => {}
    const allReady = new Promise<void>(resolve => {
      begin = resolve
    })
    let task: Promise<Record<string, GarbageOutcome>> | undefined
    const runMember = (member: Member): Promise<void> => {
      const onReady = (): void => {
        preparing.delete(member)
        if (preparing.size === 0) begin()
      }
      return member(async collection => {
        shards.push(collection)
        onReady()
        await allReady
        task ??= this.#io.run({ type: 'collectShards', shards })
        const outcome = (await task)[collection.shard]
        if ('failure' in outcome) throw decodeError(outcome.failure)
        return outcome
      }).finally(onReady)
    }
    await Promise.all(members.map(runMember))
  }
}
