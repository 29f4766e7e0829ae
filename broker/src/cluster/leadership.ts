/**
 * Which shards this broker leads. A broker that was paused or cut off may believe that it leads
 * while another has long taken over, so it confirms its term before an answer that depends on it.
 */
import { type Metastore, MetastoreError, type TopicPartition } from 'waymark'
import { nextTurn } from 'waymark/internal'
import type { ReadableLog } from '../log/read/readable-log.ts'
import { orNothing } from '../log/read/time-search.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { shardsOf } from '../topics/home.ts'
import { Fence } from '../topics/writes.ts'

const CONFIRM_MS = 3000

export class Leadership {
  /** This node is the whole cluster, and no other can join it: nobody else ever leads or writes. */
  readonly isAlone: boolean
  readonly #store: Metastore
  readonly #nodeId: number
  /** Confirmations that have not begun yet, by shard and term. */
  readonly #due = new Map<string, Promise<void>>()

  constructor(store: Metastore, nodeId: number) {
    this.isAlone = isAlone(store)
    this.#store = store
    this.#nodeId = nodeId
  }

  /** The shards that this broker leads, as far as it knows. */
  get shards(): number[] {
    const store = this.#store
    return shardsOf(store).filter(shard => store.leaderOf(shard)?.nodeId === this.#nodeId)
  }

  /** The term in which this broker leads a partition, as far as it knows; undefined: none. */
  termOf(partition: TopicPartition): number | undefined {
    const leader = this.#store.leaderOf(this.#store.shardOf(partition))
    return leader?.nodeId === this.#nodeId ? leader.term : undefined
  }

  /**
   * Resolves if the shard was still led in this term at a moment after the call. The calls of one
   * turn share a write.
   * @throws KafkaError NOT_LEADER_OR_FOLLOWER
   */
  async confirm(shard: number, term: number): Promise<void> {
    if (this.isAlone) return
    const key = `${shard} ${term}`
    const due =
      this.#due.get(key) ??
      nextTurn().then(() => {
        this.#due.delete(key)
        return new Fence(shard, term).confirm(this.#store, CONFIRM_MS).catch(notConfirmed)
      })
    this.#due.set(key, due)
    await due
  }

  /**
   * As confirm(). Also reads the start of the log again, which a former leader may have moved.
   * @throws KafkaError NOT_LEADER_OR_FOLLOWER
   */
  async confirmLog(log: ReadableLog): Promise<void> {
    if (this.isAlone) return
    await this.confirm(log.handle.shard, log.term)
    const offsets = await orNothing(log.handle.getOffsets()).catch(notConfirmed)
    if (offsets !== undefined && offsets.startOffset > log.start) {
      log.onTruncated(offsets.startOffset)
    }
  }

  /** Resolves when other brokers lead the shards that this one leads now, which may be never. */
  handedOver(): Promise<void> {
    const store = this.#store
    const { shards } = this
    const isTakenOver = (shard: number): boolean =>
      (store.leaderOf(shard)?.nodeId ?? this.#nodeId) !== this.#nodeId
    return new Promise(resolve => {
      const look = (): void => {
        if (!shards.every(isTakenOver)) return
        store.off('leader', look)
        resolve()
      }
      if (shards.length > 0) store.on('leader', look)
      else resolve()
    })
  }
}

/** Whether the store was opened without the option `cluster`. Its one member has no port. */
export function isAlone(store: Metastore): boolean {
  return store.members().some(({ port }) => port === 0)
}

function notConfirmed(error: unknown): never {
  if (!(error instanceof MetastoreError)) throw error
  const message = `this broker cannot confirm that it leads: ${error.message}`
  throw new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, message)
}
