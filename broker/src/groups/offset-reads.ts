/**
 * Reads a group's committed offsets, on any broker. librdkafka stops consuming for good if a former
 * coordinator refuses its OffsetFetch (its issue 5586).
 *
 * No state of the coordinator is needed: the reads are linearizable, and a member hears of an epoch
 * only after its row has it.
 */
import type { PartitionRecords } from 'waymark'
import { stale } from './consumer/consumer-group.ts'
import { ID_BYTES_MAX } from './consumer/heartbeats.ts'
import { memberKey, memberRow } from './consumer/member-rows.ts'
import { unknownMember } from './members.ts'
import { type CommittedOffset, refusalOf } from './partition-rows.ts'
import {
  groupKey,
  groupRow,
  type OffsetPlace,
  offsetKey,
  offsetKeys,
  offsetRow,
  partitionOfOffsetKey,
} from './rows.ts'

/** A member that names itself when it asks for offsets. */
export interface AskingMember {
  readonly memberId: string
  readonly memberEpoch: number
}

/**
 * The group's offsets at these places, where it has one.
 * @param places absent: all
 * @throws KafkaError UNKNOWN_MEMBER_ID, STALE_MEMBER_EPOCH, COORDINATOR_NOT_AVAILABLE
 */
export async function readOffsets(
  rows: PartitionRecords,
  groupId: string,
  places?: readonly OffsetPlace[],
  member?: AskingMember,
): Promise<CommittedOffset[]> {
  const found: CommittedOffset[] = []
  const add = (place: OffsetPlace, row: Uint8Array): void => {
    const { offset, leaderEpoch, metadata } = offsetRow.decode(row)
    found.push({ ...place, offset, leaderEpoch, metadata })
  }
  try {
    if (member !== undefined) await checkMember(rows, groupId, member)
    if (places === undefined) {
      const all = rows.scan(offsetKeys(groupId))
      for await (const { key, value } of all) add(partitionOfOffsetKey(key), value)
    } else {
      const keys = places.map(({ topicId, partition }) => offsetKey(groupId, topicId, partition))
      for (const [i, row] of (await rows.getMany(keys)).entries()) {
        if (row !== undefined) add(places[i], row)
      }
    }
  } catch (error) {
    throw refusalOf(error)
  }
  return found
}

/** Only a group of the consumer protocol checks who asks. */
async function checkMember(
  rows: PartitionRecords,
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
