/**
 * A group's offsets in a transaction. They wait in the transaction's row, so they reach the bucket
 * with its outcome. Meanwhile a *hold* among the group's rows tells that they may change.
 *
 * Invariants
 *  1. The hold is written before the offsets, and in the turn in which the member is checked. So
 *     the partition's next owner finds it.
 *  2. One write stores the offsets of a commit and deletes their hold. Without the hold nothing is
 *     stored: it was done before, or the group was deleted. Offsets that would not fit that write
 *     are refused. If an earlier release or a larger broker has taken them, they are stored in
 *     several writes, and the hold goes with the last.
 *  3. The time of an offset is past those of the offsets and holds before it. So the later commit
 *     wins, whichever transaction ends first.
 *  4. A read of the group's rows needs no confirmation if a write follows that is fenced by the
 *     term of the read. Its success shows that no other broker has led meanwhile.
 */

import type { RecordBatchOperation, RecordReadOptions } from 'waymark'
import { mapConcurrent } from 'waymark/internal'
import { IN_SLICES, inTurns, mapInTurns, Pace } from '../base/in-slices.ts'
import { inParts, roomOfRow } from '../base/write-room.ts'
import { type CommittedOffset, notCoordinator } from '../groups/groups-partition.ts'
import { forOffsetRows } from '../groups/offset-reads.ts'
import { checkGroupId } from '../groups/refusals.ts'
import {
  groupRowsOf,
  type HoldRow,
  holdKey,
  holdKeys,
  holdRow,
  offsetKey,
  offsetRow,
  ROW_ITEMS,
} from '../groups/rows.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { type Fence, type ReadRow, type Rows, unfenced } from '../topics/writes.ts'
import {
  addGroup,
  addOffsets,
  expectGroup,
  isUnderWay,
  OFFSETS_MAX,
  withPlaces,
} from './changes.ts'
import type { LateRequests } from './late-requests.ts'
import type { Ledger } from './ledger.ts'
import { fenceOf, refuse, type TransactionParts, writeOptionsOf } from './parts.ts'
import {
  type Notice,
  type PendingOffset,
  type ProducerEpoch,
  shardOfGroup,
  type TopicPartitions,
  type TransactionRow,
} from './rows.ts'

/** The length of metadata takes up to so many bytes more than that of none. */
const METADATA_LENGTH_BYTES = 2
/** For the reads of invariant 4. */
const UNCONFIRMED = { consistency: 'leader' } as const

/** A TxnOffsetCommit. */
export interface OffsetsRequest extends ProducerEpoch {
  readonly transactionalId: string
  readonly groupId: string
  readonly generationId: number
  readonly memberId: string
  readonly groupInstanceId: string | null
  /** Each partition once. */
  readonly offsets: readonly CommittedOffset[]
  /** By KIP-890 the request adds its group itself, and its epoch tells its transaction. */
  readonly addsGroup: boolean
  readonly connectedAt: number | undefined
}

interface Hold extends ReadRow {
  readonly row: HoldRow
}

export class Holds {
  readonly #parts: TransactionParts
  readonly #ledger: Ledger
  readonly #late: LateRequests

  constructor(parts: TransactionParts, ledger: Ledger, late: LateRequests) {
    this.#parts = parts
    this.#ledger = ledger
    this.#late = late
  }

  /** @throws KafkaError of the transaction or of the group; LateRequest */
  async add(request: OffsetsRequest): Promise<void> {
    const { store, now, writeRoom } = this.#parts
    const { transactionalId, producerId, groupId, addsGroup } = request
    checkGroupId(groupId)
    const term = fenceOf(this.#parts, shardOfGroup(store, groupId))?.term
    if (term === undefined) throw notCoordinator()
    const checkConnection = (): void =>
      this.#late.checkOffsets(request, addsGroup ? undefined : request.connectedAt)
    checkConnection()
    const rows = groupRowsOf(store, groupId)
    // One offset too many is enough for the refusal below.
    const given = request.offsets.slice(0, OFFSETS_MAX + 1)
    let time = Number.NEGATIVE_INFINITY
    const follow = (earlier: { time: number }): void => {
      time = Math.max(time, earlier.time + 1)
    }
    // Read before the transaction: a hold of a later one then makes the write below fail.
    const [holds] = await Promise.all([
      holdsOf(rows, groupId, UNCONFIRMED),
      forOffsetRows(
        rows,
        groupId,
        given,
        (_, row) => row && follow(offsetRow.decode(row)),
        UNCONFIRMED,
      ),
    ]).catch(refuse)
    for (const { row } of holds) follow(row)
    time = Math.max(time, now())
    const offsets = await mapInTurns(
      given,
      ({ topicId, partition, offset, leaderEpoch, metadata }) => {
        return { topicId, partition, offset, leaderEpoch, metadata, time }
      },
    )
    const withOffsets = (found: TransactionRow | undefined, number: number): TransactionRow => {
      const row = addOffsets(found, { ...request, number }, groupId, offsets)
      checkOneWrite(row, groupId, writeRoom)
      return row
    }
    const { number } = await this.#ledger.change(transactionalId, found => {
      const row = addsGroup
        ? addGroup(found, request, groupId, now())
        : expectGroup(found, request, groupId)
      // Offsets that do not fit are refused before they get a hold.
      withOffsets(row, row.number)
      return row
    })
    const own = holds.find(({ row }) => row.producerId === producerId)
    const topics = withPlaces(own?.row.number === number ? own.row.topics : [], offsets)
    await this.#write(request, { transactionalId, producerId, number, time, topics }, own, term)
    // After a refusal the hold stays, because an earlier request may rely on it.
    await this.#ledger.change(transactionalId, row => {
      checkConnection()
      return withOffsets(row, number)
    })
  }

  /** @param term in which this broker has read the group's rows */
  async #write(
    request: OffsetsRequest,
    row: HoldRow,
    before: Hold | undefined,
    term: number,
  ): Promise<void> {
    const { store, groups } = this.#parts
    const { groupId } = request
    const [rows, key] = [groupRowsOf(store, groupId), holdKey(groupId, row.producerId)]
    const put = { type: 'put', key, value: holdRow.encode(row) } as const
    const write = async (fence: Fence): Promise<void> => {
      if (fence.term !== term) throw notCoordinator()
      const read = { key, value: before?.value }
      const options = writeOptionsOf(this.#parts.store)
      if (await fence.compareAndWrite(rows, [read], [put], options).catch(refuse)) return
      const message = 'another request of this producer has come in between'
      throw new KafkaError(ERROR.COORDINATOR_LOAD_IN_PROGRESS, message)
    }
    const member = { ...request, generationIdOrMemberEpoch: request.generationId }
    await groups.commitInTransaction(member, row.time, write, request.offsets)
  }

  /**
   * The partitions whose offsets an unfinished transaction may change. Read the offsets afterwards.
   * Any broker may ask. @throws KafkaError
   */
  async held(groupId: string): Promise<TopicPartitions[]> {
    checkGroupId(groupId)
    const rows = groupRowsOf(this.#parts.store, groupId)
    const placesOf = async (hold: Hold): Promise<TopicPartitions[]> => {
      const transaction = await this.#ledger.read(hold.row.transactionalId)
      if (transaction !== undefined && isUnderWay(transaction, hold.row)) return hold.row.topics
      // The transaction is over. If the hold has changed meanwhile, a later one has it: ask again.
      const deletion = { type: 'delete', key: hold.key } as const
      const options = writeOptionsOf(this.#parts.store)
      if (await unfenced.compareAndWrite(rows, [hold], [deletion], options)) return []
      return (await rows.get(hold.key)) === undefined ? [] : hold.row.topics
    }
    const holds = await holdsOf(rows, groupId).catch(refuse)
    return (await mapConcurrent(holds, IN_SLICES, placesOf).catch(refuse)).flat()
  }
}

/** @throws KafkaError INVALID_COMMIT_OFFSET_SIZE if one write cannot store the group's offsets */
function checkOneWrite(row: TransactionRow, groupId: string, writeRoom: number): void {
  const offsets = row.groups.find(group => group.groupId === groupId)?.offsets ?? []
  if (partsOf(groupId, offsets, writeRoom).length <= 1) return
  const what = `the ${offsets.length} offsets that a transaction has for a group`
  const remedy = 'raise memoryBytesMax, or metastore.memtableBytesMax'
  throw new KafkaError(ERROR.INVALID_COMMIT_OFFSET_SIZE, `${what} fit no memtable: ${remedy}`)
}

/** The offsets in parts that each fit one write, together with the deletion of their hold. */
function partsOf(
  groupId: string,
  offsets: readonly PendingOffset[],
  writeRoom: number,
): PendingOffset[][] {
  if (offsets.length === 0) return []
  const [first] = offsets
  const blankBytes =
    offsetKey(groupId, first.topicId, first.partition).length +
    offsetRow.encode({ ...first, metadata: '' }).length +
    METADATA_LENGTH_BYTES
  const room = writeRoom - roomOfRow(holdKey(groupId, 0).length)
  return inParts(offsets, room, ({ metadata }) =>
    roomOfRow(blankBytes + Buffer.byteLength(metadata)),
  )
}

async function holdsOf(rows: Rows, groupId: string, options?: RecordReadOptions): Promise<Hold[]> {
  const holds: Hold[] = []
  const pace = new Pace()
  for await (const { key, value } of rows.scan(holdKeys(groupId), options)) {
    await pace.after(ROW_ITEMS)
    holds.push({ key, value, row: await inTurns(holdRow.decoding(value)) })
  }
  return holds
}

/** The operations that store those offsets that are later than the stored ones, and these rows. */
export async function laterOffsets(
  rows: Rows,
  groupId: string,
  offsets: readonly PendingOffset[],
  options?: RecordReadOptions,
): Promise<{ read: ReadRow[]; operations: RecordBatchOperation[] }> {
  const [read, operations]: [ReadRow[], RecordBatchOperation[]] = [[], []]
  const take = (offset: PendingOffset, value: Uint8Array | undefined, key: Buffer): void => {
    if (value !== undefined && offsetRow.decode(value).time >= offset.time) return
    read.push({ key, value })
    operations.push({ type: 'put', key, value: offsetRow.encode(offset) })
  }
  await forOffsetRows(rows, groupId, offsets, take, options)
  return { read, operations }
}

/**
 * Ends a transaction's hold on a group, and stores the offsets that the notice has for it.
 * @param fence of the group's shard
 * @returns false: the hold was gone already @throws the errors of the metastore
 */
export async function release(
  { store, writeRoom }: TransactionParts,
  { producerId, number }: Notice,
  { groupId, offsets }: Notice['groups'][number],
  fence: Fence,
): Promise<boolean> {
  const [rows, key] = [groupRowsOf(store, groupId), holdKey(groupId, producerId)]
  const parts = partsOf(groupId, offsets, writeRoom)
  const pace = new Pace()
  const readHold = async (options?: RecordReadOptions): Promise<Uint8Array | undefined> => {
    const value = await rows.get(key, options)
    return value && holdRow.decode(value).number === number ? value : undefined
  }
  for (;;) {
    // Without a hold no write follows, and a deposed leader may just not have it.
    const value = (await readHold(UNCONFIRMED)) ?? (await readHold())
    if (value === undefined) return false
    const { read, operations } = await laterOffsets(rows, groupId, parts[0] ?? [], UNCONFIRMED)
    const isLast = parts.length <= 1
    // Its key is the least, and the metastore need not sort keys that ascend.
    if (isLast) operations.unshift({ type: 'delete', key })
    const compared = [{ key, value }, ...read]
    await pace.after(ROW_ITEMS * operations.length)
    const options = writeOptionsOf(store)
    if (
      operations.length > 0 &&
      !(await fence.compareAndWrite(rows, compared, operations, options))
    )
      continue
    if (isLast) return true
    parts.shift()
  }
}
