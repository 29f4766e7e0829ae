/**
 * The groups of one partition, while this broker is their coordinator.
 *
 * Every write carries the term in which this broker leads the shard. So a former coordinator, which
 * may not know yet that it is replaced, cannot change a group behind the back of the new one.
 */

import { randomUUID } from 'node:crypto'
import {
  MetastoreError,
  type Partition,
  type PartitionRecords,
  type RecordBatchOperation,
} from 'waymark'
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { AnyGroup } from './any-group.ts'
import { ConsumerGroup, type GroupTimes } from './consumer/consumer-group.ts'
import { type Consumer, memberKey, memberRow, readMembers } from './consumer/member-rows.ts'
import { loadPatterns } from './consumer/patterns.ts'
import type { TopicSource } from './consumer/subscriptions.ts'
import { Group } from './group.ts'
import type { GroupMemory } from './group-memory.ts'
import { type GroupEnvironment, noSuchGroup } from './members.ts'
import {
  GROUP_KEYS,
  GROUP_ROWS,
  type GroupRow,
  groupKey,
  groupOfKey,
  groupRow,
  holdKeys,
  holdRow,
  memberCountOf,
  type OffsetPlace,
  type OffsetRow,
  offsetKey,
  offsetKeys,
  offsetRow,
  partitionOfOffsetKey,
} from './rows.ts'

/** The metastore takes no larger values. */
const ROW_BYTES_MAX = 1024 * 1024
const DELETES_PER_WRITE = 1000

export type { OffsetPlace }
export type CommittedOffset = OffsetPlace & Omit<OffsetRow, 'time'>
export type GroupSettings = Pick<
  GroupEnvironment,
  'initialDelayMs' | 'sessionMs' | 'onRebalance'
> & {
  /** The time by which groups expire; default: the real one. */
  readonly now?: () => number
  readonly consumers: ConsumerSettings
}

/** The surroundings of groups of the consumer protocol. */
export interface ConsumerSettings extends TopicSource {
  timesOf(groupId: string): GroupTimes
  warn(groupId: string, reason: KafkaError): void
  /** Brings the topics up to date, if that can be done soon. Never rejects. */
  refreshTopics(): Promise<void>
}

/** Calls also throw a KafkaError with NOT_COORDINATOR or COORDINATOR_NOT_AVAILABLE. */
export class GroupsPartition {
  /** The Raft term in which this broker leads the shard of the partition. */
  readonly term: number
  readonly #rows: PartitionRecords
  readonly #settings: GroupSettings
  readonly #memory: GroupMemory | undefined
  readonly #groups = new Map<string, Promise<AnyGroup>>()
  /** The latest time of a transaction's offsets. Another broker's clock may have made it. */
  #heldTime = Number.NEGATIVE_INFINITY
  #dropped: KafkaError | undefined

  constructor(partition: Partition, term: number, settings: GroupSettings, memory?: GroupMemory) {
    this.#memory = memory
    this.term = term
    this.#rows = partition.records(GROUP_ROWS)
    this.#settings = settings
  }

  get isDropped(): boolean {
    return this.#dropped !== undefined
  }

  /**
   * This broker is not the coordinator any more. All waiting calls get the error; resolves when
   * those have it too whose group is still being read.
   */
  async drop(error: KafkaError): Promise<void> {
    this.#dropped ??= error
    const openings = [...this.#groups.values()]
    this.#groups.clear()
    const drop = (opening: Promise<AnyGroup>): Promise<void> => {
      return opening.then(
        group => group.drop(error),
        () => {},
      )
    }
    await Promise.all(openings.map(drop))
  }

  // ---------------------------------------------------------------- groups

  /** Calls `act` with the group, which is read at first use. A new group is empty. */
  async use<T>(groupId: string, act: (group: AnyGroup) => T | Promise<T>): Promise<T> {
    for (;;) {
      if (this.#dropped !== undefined) throw this.#dropped
      const group = await (this.#groups.get(groupId) ?? this.#open(groupId))
      if (group.isDropped) continue
      // An empty group may be deleted or change its protocol, and must leave no member's row.
      const isEmptying = group instanceof ConsumerGroup && group.state === 'Empty' && !group.isIdle
      if (!isEmptying) return await act(group)
      await group.stored()
    }
  }

  /** Within use(): an empty group goes on with the classic protocol. It keeps its offsets. */
  toClassic(groupId: string, group: AnyGroup): Group {
    const row = group.exists ? { ...group.row(), generation: 0, protocol: null } : undefined
    return this.#replace(groupId, group, this.#newClassic(groupId, row))
  }

  /** As toClassic(), for the consumer protocol. */
  toConsumer(groupId: string, group: AnyGroup): ConsumerGroup {
    const row = group.isStored ? group.row() : undefined
    return this.#replace(groupId, group, this.#newConsumer(groupId, row))
  }

  #replace<G extends AnyGroup>(groupId: string, old: AnyGroup, group: G): G {
    old.drop(noSuchGroup())
    this.#groups.set(groupId, Promise.resolve(group))
    this.#memory?.add(group, groupId)
    return group
  }

  /** @param ready reads the group after that */
  #open(groupId: string, ready: Promise<unknown> = Promise.resolve()): Promise<AnyGroup> {
    const opening = ready.then(() => this.#load(groupId))
    this.#groups.set(groupId, opening)
    opening.catch(() => {
      if (this.#groups.get(groupId) === opening) this.#groups.delete(groupId)
    })
    return opening
  }

  async #load(groupId: string): Promise<AnyGroup> {
    const { row, members } = await this.#read(groupId).catch(error => {
      throw refusalOf(error)
    })
    if (members.some(({ pattern }) => pattern !== '')) await loadPatterns()
    // The former coordinator may have assigned topics that this broker has not seen yet.
    if (members.length > 0) await this.#settings.consumers.refreshTopics()
    const group =
      row?.consumer === undefined
        ? this.#newClassic(groupId, row)
        : this.#newConsumer(groupId, row, members)
    // drop() has not seen it.
    if (this.#dropped !== undefined) group.drop(this.#dropped)
    else this.#memory?.add(group, groupId)
    return group
  }

  async #read(groupId: string): Promise<{ row: GroupRow | undefined; members: Consumer[] }> {
    const value = await this.#rows.get(groupKey(groupId))
    const row = value && groupRow.decode(Buffer.from(value))
    for await (const hold of row ? this.#rows.scan(holdKeys(groupId)) : []) {
      this.onHold(holdRow.decode(hold.value).time)
    }
    const hasMemberRows = row?.consumer !== undefined && memberCountOf(row) > 0
    return { row, members: hasMemberRows ? await readMembers(this.#rows, groupId) : [] }
  }

  #newClassic(groupId: string, row: GroupRow | undefined): Group {
    const save = async (saved: GroupRow): Promise<void> => {
      await this.#write([putGroup(groupId, saved)])
      group.isStored = true
    }
    const group = new Group({ ...environmentOf(this.#settings), uniqueId: randomUUID, save }, row)
    return group
  }

  #newConsumer(groupId: string, row: GroupRow | undefined, members?: Consumer[]): ConsumerGroup {
    const { consumers } = this.#settings
    return new ConsumerGroup(
      {
        ...environmentOf(this.#settings),
        ...consumers,
        times: () => consumers.timesOf(groupId),
        onPostponed: reason => consumers.warn(groupId, reason),
        admit: (sizeBytes, isNewMember) => this.#memory?.admit(sizeBytes, isNewMember),
        save: (saved, changed) => {
          const rows = Array.from(changed, ([id, member]) => putMember(groupId, id, member))
          return this.#write([putGroup(groupId, saved), ...rows])
        },
      },
      row,
      members,
    )
  }

  /** The ids of groups that were used lately. They need not have rows. */
  get groupIds(): string[] {
    return [...this.#groups.keys()]
  }

  /** The group if it is in memory. It neither reads a group, nor waits for one that is read. */
  async peek(groupId: string): Promise<AnyGroup | undefined> {
    // The call that reads the group gets its failure.
    return await Promise.race([this.#groups.get(groupId), undefined]).catch(() => undefined)
  }

  /** Forgets groups whose rows have all that there is. */
  forgetIdle(): void {
    for (const [groupId, opening] of this.#groups) {
      opening.then(
        group => {
          if (!group.isIdle || this.#groups.get(groupId) !== opening) return
          this.#groups.delete(groupId)
          group.isDropped = true
        },
        () => {},
      )
    }
  }

  /** Deletes an empty group, its offsets and holds. Calls that come meanwhile find a new group. */
  async delete(groupId: string, group: AnyGroup): Promise<void> {
    const deleting = this.#deleteRows(groupId)
    group.drop(noSuchGroup())
    void this.#open(groupId, deleting)
    await deleting
  }

  async #deleteRows(groupId: string): Promise<void> {
    for (;;) {
      const keys = await this.#someKeys(groupId)
      const isLast = keys.length < DELETES_PER_WRITE
      // The row of the group goes last: until then the group can be deleted again.
      const operations = isLast ? [...keys, groupKey(groupId)] : keys
      await this.#write(operations.map(key => ({ type: 'delete', key })))
      if (isLast) return
    }
  }

  async #someKeys(groupId: string): Promise<Uint8Array[]> {
    const keys: Uint8Array[] = []
    try {
      for (const range of [holdKeys(groupId), offsetKeys(groupId)]) {
        const rows = this.#rows.scan({ ...range, limit: DELETES_PER_WRITE })
        for await (const { key } of rows) keys.push(key)
      }
    } catch (error) {
      throw refusalOf(error)
    }
    return keys
  }

  // ---------------------------------------------------------------- offsets

  /** Notes the time of a transaction's offsets, so that later commits get no earlier time. */
  onHold(time: number): void {
    this.#heldTime = Math.max(this.#heldTime, time)
  }

  /** Within use(), without waiting before: commits keep their order. */
  async commit(
    groupId: string,
    group: AnyGroup,
    offsets: readonly CommittedOffset[],
  ): Promise<void> {
    const time = Math.max(timeOf(this.#settings), this.#heldTime)
    const operations = offsets.map(({ topicId, partition, ...offset }): RecordBatchOperation => {
      const key = offsetKey(groupId, topicId, partition)
      return { type: 'put', key, value: offsetRow.encode({ ...offset, time }) }
    })
    // Nobody else writes the row of a group that never has members.
    const isIdle = group.state === 'Empty'
    if (isIdle) operations.push(putGroup(groupId, group.row()))
    await this.#write(operations)
    if (isIdle) group.isStored = true
  }

  /** Those of the places that have one. @param places undefined: all */
  async offsets(groupId: string, places?: readonly OffsetPlace[]): Promise<CommittedOffset[]> {
    const found: CommittedOffset[] = []
    const add = (place: OffsetPlace, row: Uint8Array): void => {
      const { offset, leaderEpoch, metadata } = offsetRow.decode(row)
      found.push({ ...place, offset, leaderEpoch, metadata })
    }
    try {
      if (places === undefined) {
        const rows = this.#rows.scan(offsetKeys(groupId))
        for await (const { key, value } of rows) add(partitionOfOffsetKey(key), value)
      } else {
        const keys = places.map(({ topicId, partition }) => offsetKey(groupId, topicId, partition))
        for (const [i, row] of (await this.#rows.getMany(keys)).entries()) {
          if (row !== undefined) add(places[i], row)
        }
      }
    } catch (error) {
      throw this.#refusalOf(error)
    }
    return found
  }

  async deleteOffsets(groupId: string, places: readonly OffsetPlace[]): Promise<void> {
    await this.#write(
      places.map(({ topicId, partition }) => ({
        ...{ type: 'delete', key: offsetKey(groupId, topicId, partition) },
      })),
    )
  }

  // ---------------------------------------------------------------- writes

  async #write(operations: RecordBatchOperation[]): Promise<void> {
    try {
      await this.#rows.batch(operations, { leaderTerm: this.term, overload: 'wait' })
    } catch (error) {
      throw this.#refusalOf(error)
    }
  }

  #refusalOf(error: unknown): unknown {
    const refusal = refusalOf(error)
    if (refusal instanceof KafkaError && refusal.code === ERROR.NOT_COORDINATOR)
      void this.drop(refusal)
    return refusal
  }
}

/** The groups that have rows, with the row as it is now. */
export async function* storedGroups(
  partition: Partition,
): AsyncGenerator<{ groupId: string; row: GroupRow }> {
  try {
    for await (const { key, value } of partition.records(GROUP_ROWS).scan(GROUP_KEYS)) {
      yield { groupId: groupOfKey(key), row: groupRow.decode(value) }
    }
  } catch (error) {
    throw refusalOf(error)
  }
}

/** Milliseconds since 1970. */
export function timeOf({ now }: GroupSettings): number {
  return now?.() ?? clock.wallMs()
}

function environmentOf(settings: GroupSettings): Omit<GroupEnvironment, 'uniqueId' | 'save'> {
  return {
    ...settings,
    now: () => timeOf(settings),
    after(ms, callback) {
      const timer = clock.setTimeout(callback, ms)
      return () => clock.clear(timer)
    },
  }
}

export function notCoordinator(): KafkaError {
  return new KafkaError(ERROR.NOT_COORDINATOR, 'this broker is not the coordinator of the group')
}

/** What the metastore cannot do now, the client tries again. The other errors are defects. */
function refusalOf(error: unknown): unknown {
  if (!(error instanceof MetastoreError)) return error
  if (error.code === 'CONFLICT') return notCoordinator()
  if (['INVALID_REQUEST', 'CORRUPTION', 'NEWER_FORMAT'].includes(error.code)) return error
  return new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, error.message)
}

/** @throws KafkaError GROUP_MAX_SIZE_REACHED */
function putGroup(groupId: string, row: GroupRow): RecordBatchOperation {
  const value = groupRow.encode(row)
  if (value.length > ROW_BYTES_MAX) {
    const message = `the metadata and assignments of a group have at most ${ROW_BYTES_MAX} bytes`
    throw new KafkaError(ERROR.GROUP_MAX_SIZE_REACHED, message)
  }
  return { type: 'put', key: groupKey(groupId), value }
}

/** @param member undefined: it has left */
function putMember(groupId: string, memberId: string, member?: Consumer): RecordBatchOperation {
  const key = memberKey(groupId, memberId)
  return member ? { type: 'put', key, value: memberRow.encode(member) } : { type: 'delete', key }
}
