/**
 * Reads a group's committed offsets, on any broker. librdkafka stops consuming for good if a former
 * coordinator refuses its OffsetFetch (its issue 5586).
 *
 * No state of the coordinator is needed: the reads are linearizable, and a member hears of an epoch
 * only after its row has it.
 *
 * Invariant: an answer has all or none of a commit, though the metastore reads many rows in parts.
 */

import { createHash } from 'node:crypto'
import type { RecordReadOptions, RecordSnapshot } from 'waymark'
import { Pace } from '../base/in-slices.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { Rows } from '../topics/writes.ts'
import { stale } from './consumer/consumer-group.ts'
import { ID_BYTES_MAX } from './consumer/heartbeats.ts'
import { memberKey, memberRow } from './consumer/member-rows.ts'
import type { CommittedOffset } from './offset-write.ts'
import { refusalOf } from './partition-rows.ts'
import { unknownMember } from './refusals.ts'
import {
  groupKey,
  groupRow,
  holdKeys,
  type OffsetPlace,
  offsetKeys,
  offsetKeysIn,
  offsetRow,
  partitionOfOffsetKey,
  ROW_ITEMS,
} from './rows.ts'

/** The metastore reads so many keys at a time, too. */
const KEYS_PER_READ = 1024
/** Half of what the metastore reads from one state: fewer rows have surely come in one part. */
const ONE_PART = { rows: 500, bytes: 512 * 1024 } as const
const REREADS_MAX = 3

/** A member that names itself when it asks for offsets. */
export interface AskingMember {
  readonly memberId: string
  readonly memberEpoch: number
}

export interface WantedOffsets {
  readonly groupId: string
  /** Absent: all. */
  readonly places?: readonly OffsetPlace[] | undefined
  readonly member?: AskingMember | undefined
}

interface Found {
  readonly offsets: CommittedOffset[]
  readonly sizeBytes: number
  /** Covers all keys and values. Each commit stamps its rows, so equal rows have not changed. */
  readonly digest: string
}

/**
 * The group's offsets at these places, where it has one, as they all were at one moment.
 * @param ownTerm gives the term in which this broker leads the group's shard; undefined: none
 * @throws KafkaError UNKNOWN_MEMBER_ID, STALE_MEMBER_EPOCH, COORDINATOR_NOT_AVAILABLE
 */
export async function readOffsets(
  rows: Rows,
  wanted: WantedOffsets,
  ownTerm: () => number | undefined,
): Promise<CommittedOffset[]> {
  try {
    const snapshot = await confirmedSnapshot(rows, wanted, ownTerm)
    if (snapshot === undefined) return await readUntilSteady(rows, wanted)
    return (await readOnce(rows, wanted, snapshot).finally(() => snapshot.release())).offsets
  } catch (error) {
    throw refusalOf(error)
  }
}

/**
 * As readOffsets(), at a moment when no transaction held any offset of the group.
 * @returns undefined: there is a hold, or this broker is not the coordinator
 */
export async function readUnheldOffsets(
  rows: Rows,
  wanted: WantedOffsets,
  ownTerm: () => number | undefined,
): Promise<CommittedOffset[] | undefined> {
  let snapshot: RecordSnapshot | undefined
  try {
    if (ownTerm() !== undefined) snapshot = await confirmedSnapshot(rows, wanted, ownTerm)
    if (snapshot === undefined) return undefined
    const holds = rows.scan({ ...holdKeys(wanted.groupId), limit: 1 }, { snapshot })
    for await (const _ of holds) return undefined
    return (await readOnce(rows, wanted, snapshot)).offsets
  } catch (error) {
    throw refusalOf(error)
  } finally {
    snapshot?.release()
  }
}

/** Checks the member that asks. @returns undefined: this broker does not lead the group's shard */
async function confirmedSnapshot(
  rows: Rows,
  { groupId, member }: WantedOffsets,
  ownTerm: () => number | undefined,
): Promise<RecordSnapshot | undefined> {
  const term = ownTerm()
  if (member !== undefined) await checkMember(rows, groupId, member)
  else if (term !== undefined) await rows.hasMany([groupKey(groupId)])
  // In the same term, the read above has confirmed that this broker's replica has every commit.
  return term !== undefined && term === ownTerm() ? rows.snapshot() : undefined
}

/** A follower's snapshot may be old. But two equal reads show the state that was between them. */
async function readUntilSteady(rows: Rows, wanted: WantedOffsets): Promise<CommittedOffset[]> {
  let last = await readOnce(rows, wanted)
  const count = wanted.places?.length ?? last.offsets.length
  if (count < ONE_PART.rows && last.sizeBytes < ONE_PART.bytes) return last.offsets
  for (let i = 0; i < REREADS_MAX; i++) {
    const next = await readOnce(rows, wanted)
    if (next.digest === last.digest) return next.offsets
    last = next
  }
  throw new KafkaError(
    ERROR.COORDINATOR_NOT_AVAILABLE,
    'the offsets change faster than they are read',
  )
}

async function readOnce(
  rows: Rows,
  { groupId, places }: WantedOffsets,
  snapshot?: RecordSnapshot,
): Promise<Found> {
  const offsets: CommittedOffset[] = []
  const hash = snapshot ? undefined : createHash('sha256')
  let sizeBytes = 0
  const add = ({ topicId, partition }: OffsetPlace, row: Uint8Array, key: Uint8Array): void => {
    const { offset, leaderEpoch, metadata } = offsetRow.decode(row)
    offsets.push({ topicId, partition, offset, leaderEpoch, metadata })
    hash?.update(key).update(row)
    sizeBytes += key.length + row.length
  }
  const options = snapshot && { snapshot }
  if (places !== undefined) {
    await forOffsetRows(
      rows,
      groupId,
      places,
      (place, row, key) => row && add(place, row, key),
      options,
    )
  } else {
    const pace = new Pace()
    for await (const { key, value } of rows.scan(offsetKeys(groupId), options)) {
      await pace.after(ROW_ITEMS)
      add(partitionOfOffsetKey(key), value, key)
    }
  }
  return { offsets, sizeBytes, digest: hash?.digest('hex') ?? '' }
}

/**
 * Reads the rows of offsets, and calls `take` for each place in turn.
 * @throws the errors of the metastore
 */
export async function forOffsetRows<P extends OffsetPlace>(
  rows: Rows,
  groupId: string,
  places: readonly P[],
  take: (place: P, row: Uint8Array | undefined, key: Buffer) => void,
  options?: RecordReadOptions,
): Promise<void> {
  const keyOf = offsetKeysIn(groupId)
  const pace = new Pace()
  let at = 0
  // Also a read of no keys shows that the shard answers.
  do {
    const part = places.slice(at, at + KEYS_PER_READ)
    await pace.after(ROW_ITEMS * part.length)
    const keys = part.map(keyOf)
    const values = await rows.getMany(keys, options)
    await pace.after(ROW_ITEMS * keys.length)
    for (const [i, key] of keys.entries()) take(places[at++], values[i], key)
  } while (at < places.length)
}

/** Only a group of the consumer protocol checks who asks. */
async function checkMember(
  rows: Rows,
  groupId: string,
  { memberId, memberEpoch }: AskingMember,
): Promise<void> {
  // No member has a longer id, and the metastore might refuse its key.
  const own = Buffer.byteLength(memberId) > ID_BYTES_MAX ? [] : [memberKey(groupId, memberId)]
  const [group, member] = await rows.getMany([groupKey(groupId), ...own])
  if (group === undefined || groupRow.decode(group).consumer === undefined) return
  if (member === undefined) throw unknownMember(memberId)
  const row = memberRow.decode(member)
  if (row.epoch !== memberEpoch) throw stale(row, memberEpoch)
}
