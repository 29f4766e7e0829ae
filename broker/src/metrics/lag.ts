/**
 * The lag of consumer groups, from the rows that this node has. No group is loaded for it, and any
 * broker can tell it for any group.
 */
import { type Metastore, MetastoreError, type ReadReplica } from 'waymark'
import { nextTurn } from 'waymark/internal'
import {
  GROUP_KEYS,
  GROUP_ROWS,
  GROUPS_PARTITIONS,
  GROUPS_TOPIC_ID,
  type GroupRow,
  groupOfKey,
  groupRow,
  groupRowsOf,
  offsetKeys,
  offsetRow,
  partitionOfOffsetKey,
} from '../groups/rows.ts'
import type { TopicRegistry } from '../topics/registry.ts'

/** These reads need no leader, so they also answer while a cluster has no majority. */
const LOCAL = { consistency: 'stale' } as const
/** Rows in memory come without a turn of the event loop, which clients need now and then. */
const ROWS_A_TURN = 200

interface LagParts {
  readonly store: Metastore
  readonly topics: TopicRegistry
  readonly logs: {
    peek(topicId: string, partition: number): { start: number; committed: number } | undefined
  }
  readonly source?: { readonly store: ReadReplica } | undefined
}

/** The offsets that consumers can read. */
export interface Offsets {
  readonly startOffset: number
  readonly nextOffset: number
}

export interface PartitionLag extends Offsets {
  readonly topic: string
  readonly partition: number
  /** The offset that the group has committed. */
  readonly offset: number
  /** Offsets that the group has still to read. Deleted records do not count. */
  readonly lag: number
}

/** One look at the groups. It reads a partition's offsets once, however many groups have it. */
export class Lags {
  readonly #parts: LagParts
  /** By topic id and partition number. */
  readonly #offsets = new Map<string, Offsets>()
  #rows = 0

  constructor(parts: LagParts) {
    this.#parts = parts
  }

  /** The stored groups. @param coordinator only those of the broker with this node id */
  async *groups(coordinator?: number): AsyncGenerator<{ groupId: string; row: GroupRow }> {
    const { store } = this.#parts
    for (let number = 0; number < GROUPS_PARTITIONS; number++) {
      const place = store.partition(GROUPS_TOPIC_ID, number)
      if (coordinator !== undefined && store.leaderOf(place.shard)?.nodeId !== coordinator) continue
      for await (const { key, value } of place.records(GROUP_ROWS).scan(GROUP_KEYS, LOCAL)) {
        if (++this.#rows % ROWS_A_TURN === 0) await nextTurn()
        yield { groupId: groupOfKey(key), row: groupRow.decode(value) }
      }
    }
  }

  /** The partitions of living topics for which the group has committed an offset. */
  async ofGroup(groupId: string): Promise<PartitionLag[]> {
    const { store, topics } = this.#parts
    const rows = groupRowsOf(store, groupId)
    const lags: PartitionLag[] = []
    for await (const { key, value } of rows.scan(offsetKeys(groupId), LOCAL)) {
      if (++this.#rows % ROWS_A_TURN === 0) await nextTurn()
      const { topicId, partition } = partitionOfOffsetKey(key)
      const topic = topics.byId(topicId)?.name
      const { offset } = offsetRow.decode(value)
      // Clients commit -1 for "no offset".
      if (topic === undefined || offset < 0) continue
      const { startOffset, nextOffset } = await this.offsetsOf(topicId, partition)
      const lag = Math.max(0, nextOffset - Math.max(offset, startOffset))
      lags.push({ topic, partition, offset, startOffset, nextOffset, lag })
    }
    return lags
  }

  /** Only its leader knows the records of a partition that are not in the bucket yet. */
  async offsetsOf(topicId: string, partition: number): Promise<Offsets> {
    const { store, logs, source } = this.#parts
    const log = logs.peek(topicId, partition)
    if (log !== undefined) return { startOffset: log.start, nextOffset: log.committed }
    const key = `${topicId}/${partition}`
    const offsets =
      this.#offsets.get(key) ??
      (await (source?.store ?? store).getOffsets({ topicId, partition }, LOCAL).catch(asEmpty))
    this.#offsets.set(key, offsets)
    return offsets
  }
}

/** The metastore does not know a partition that has never had records. */
function asEmpty(error: unknown): Offsets {
  if (!(error instanceof MetastoreError) || error.code !== 'MISSING_PARTITION') throw error
  return { startOffset: 0, nextOffset: 0 }
}
