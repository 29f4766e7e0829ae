/**
 * CopyForward: copies the entries of small groups to a new segment, so that old segments can be
 * removed. Only the oldest segment can be removed, so one live entry of an idle group would keep
 * all segments after it:
 *
 *   before   | a b . . | . . . . | . . . c |             .: an entry that was cut or replaced
 *   after                        | . . . c | a b |
 *
 * Invariants:
 * 1. Of a group, all live entries are copied or none. Recovery reads a copy like any other entry,
 *    which replaces all entries from its index on.
 * 2. A crash leaves all copies or none. They are in the start of a new segment, which is on disk
 *    before the segment gets its name. On a full disk they are an atomic round of the newest one.
 * 3. The originals count as dead when a record after the copies is durable.
 *
 * Nothing is copied while more than half of the log would have to be. On a full disk the copies
 * take the reserve, so they have no rows, and are only made if that frees the oldest segment.
 */
import { corruption } from '../../codec/errors.ts'
import {
  decodeLogRecord,
  emptyLogRecord,
  encodeLogRecord,
  encodeVote,
  LOG_HARD_STATE,
  logRecordBytes,
} from '../../codec/log/log-format.ts'
import type { GroupIndex } from './group-index.ts'
import type { GroupTable } from './group-table.ts'
import { ENTRY_KIND } from './replicated-log.ts'
import type { SegmentTable } from './segment.ts'
import type { SegmentWriter } from './segment-writer.ts'

/** The most that one start() copies, and the greatest group that is copied. */
const COPIED_BYTES_MAX = 1048576
/** The record that follows the copies. */
const MARK_BYTES = logRecordBytes(encodeVote(0).length)

export interface CopyForwardOptions {
  readonly segments: SegmentTable
  readonly groups: GroupTable
  readonly writer: SegmentWriter
  readonly logBytesMax: number
  /** Whether entries may be moved now. */
  readonly isAllowed: () => boolean
  /** Called when old segments are not being read any more. */
  readonly onEnd: () => void
  readonly onFailure: (error: unknown) => void
}

interface Copy {
  readonly index: GroupIndex
  /** The group's stateOf() when it was read. */
  readonly state: string
  readonly records: Uint8Array
}

export class CopyForward {
  readonly #options: CopyForwardOptions
  #underWay: Promise<void> | null = null
  /** Groups that changed while they were copied. They are left out until the next shorten(). */
  readonly #busy = new Set<GroupIndex>()
  /** SegmentTable.changes at the last start(). */
  #seenChanges = 0

  constructor(options: CopyForwardOptions) {
    this.#options = options
  }

  /** Whether old segments are being read, and must stay. */
  get isReading(): boolean {
    return this.#underWay !== null
  }

  /** Whether the disk is full, or the log is too long and its segments have changed. */
  get isDue(): boolean {
    const { segments, writer, logBytesMax } = this.#options
    if (writer.isFull) return true
    if (this.#seenChanges === segments.changes || segments.sizeBytes <= logBytesMax) return false
    return writer.isNextReady()
  }

  /** Resolves when old segments are not being read. */
  async idle(): Promise<void> {
    await this.#underWay
  }

  /**
   * Begins to copy, if old segments can then be removed. If the log is still too long afterwards,
   * call it again: the next segment may need a file first, or not all entries fit into one start.
   * @returns the groups that keep the oldest segment and are too large, or too busy, to be copied
   */
  start(): number[] {
    const { segments, groups, writer, isAllowed, onEnd, onFailure } = this.#options
    this.#seenChanges = segments.changes
    if (segments.count < 2 || !isAllowed()) return []
    const { sequence } = segments.oldest
    const holding = groups.all().filter(({ firstSequence }) => firstSequence === sequence)
    const withRows = writer.isFull ? holding.filter(hasRows) : []
    if (withRows.length > 0) return withRows.map(({ group }) => group)
    const chosen = writer.isFull
      ? new Set(this.#fitsReserve(holding) ? holding : [])
      : this.#choose()
    const isOfUse = holding.some(index => chosen.has(index))
    if (isOfUse && this.#underWay === null && (writer.isFull || writer.isNextReady())) {
      this.#underWay = this.#copy(chosen)
        .catch(onFailure)
        .finally(() => {
          this.#underWay = null
          onEnd()
        })
    }
    return holding.filter(index => !chosen.has(index)).map(({ group }) => group)
  }

  /**
   * As start(), for a caller that flushes the returned groups. Then clears the busy marks: a marked
   * group may have gone idle with nothing to flush, so only a copy can free its segment.
   */
  shorten(): number[] {
    const holding = this.start()
    this.#busy.clear()
    return holding
  }

  /** Small groups with entries in old segments, oldest first, as many as fit into one start. */
  #choose(): Set<GroupIndex> {
    const { segments, groups } = this.#options
    const small = groups.all().filter(({ sizeBytes }) => sizeBytes <= COPIED_BYTES_MAX)
    const smallBytes = small.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    const chosen = new Set<GroupIndex>()
    // If half of the log were copied each time, copying would never end.
    if (2 * smallBytes > segments.sizeBytes) return chosen
    const ageOf = ({ firstSequence = Number.POSITIVE_INFINITY }: GroupIndex): number =>
      firstSequence
    let room = COPIED_BYTES_MAX
    for (const index of small.sort((a, b) => ageOf(a) - ageOf(b))) {
      const isOld = ageOf(index) < segments.newest.sequence
      if (!isOld || this.#busy.has(index) || index.sizeBytes > room) continue
      chosen.add(index)
      room -= index.sizeBytes
    }
    return chosen
  }

  #fitsReserve(groups: readonly GroupIndex[]): boolean {
    const { file, roomBytes } = this.#options.segments.newest
    const copiedBytes = groups.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    return file !== null && copiedBytes + MARK_BYTES <= roomBytes && !groups.some(hasRows)
  }

  async #copy(groups: Iterable<GroupIndex>): Promise<void> {
    const copies: Copy[] = []
    for (const index of groups) {
      copies.push({ index, state: stateOf(index), records: await this.#read(index) })
    }
    if (this.#options.isAllowed()) this.#place(copies)
  }

  /** Reads the records of the group's entries. Incomplete if the group changes meanwhile. */
  async #read(index: GroupIndex): Promise<Uint8Array> {
    const { segments, writer } = this.#options
    const records = new Uint8Array(index.sizeBytes)
    const record = emptyLogRecord()
    let end = 0
    for (let entry = index.cutIndex + 1; end < records.length; entry++) {
      const slot = index.slotOf(entry)
      if (slot < 0 || end + index.sizeAt(slot) > records.length) break
      const [sequence, offset] = [index.sequenceAt(slot), index.offsetAt(slot)]
      const sizeBytes = index.sizeAt(slot)
      const segment = segments.get(sequence)
      const buffered = writer.buffered(sequence, offset)
      const bytes = buffered?.bytes ?? new Uint8Array(sizeBytes)
      const at = buffered?.at ?? 0
      if (buffered === null) await segment.file?.read(bytes, offset)
      if (decodeLogRecord(bytes, at, at + sizeBytes, record) === 0 || record.index !== entry) {
        const file = segment.name
        throw corruption(`${file}: the entry at ${offset} cannot be read back`, { file, offset })
      }
      const { type, kind, group, term, payloadStart, payloadBytes } = record
      const payload = bytes.subarray(payloadStart, payloadStart + payloadBytes)
      encodeLogRecord(records, end, type, kind, group, 0, 0, term, entry, payload)
      end += sizeBytes
    }
    return records
  }

  #place(copies: readonly Copy[]): void {
    const { segments, writer } = this.#options
    const whole = copies.filter(({ index, state }) => stateOf(index) === state)
    for (const { index, state } of copies) if (stateOf(index) !== state) this.#busy.add(index)
    const { sequence: oldest } = segments.oldest
    const isOfUse = whole.some(({ index }) => index.firstSequence === oldest)
    if (!isOfUse) return
    const groups = whole.map(({ index }) => index)
    const copied = Buffer.concat(whole.map(({ records }) => records))
    if (!(writer.isFull ? this.#fitsReserve(groups) : writer.isNextReady(copied.length))) return
    let offset = writer.isFull ? this.#append(copied) : writer.beginSegment(copied, 0)
    const { sequence } = segments.newest
    // This record repeats the group's state. When it is durable, so are the copies.
    const { group, term, vote } = whole[0].index
    writer.append(LOG_HARD_STATE, 0, group, term, 0, encodeVote(vote))
    for (const { index, records } of whole) {
      index.moveTo(sequence, offset, writer.lastTicket)
      offset += records.length
    }
    writer.write()
  }

  /** Appends records to the newest segment. @returns the offset of the first */
  #append(records: Uint8Array): number {
    const { segments, writer } = this.#options
    const { end } = segments.newest
    const record = emptyLogRecord()
    writer.atomically(() => {
      for (let at = 0; at < records.length; at += logRecordBytes(record.payloadBytes)) {
        decodeLogRecord(records, at, records.length, record)
        const { type, kind, group, term, index, payloadStart, payloadBytes } = record
        const payload = records.subarray(payloadStart, payloadStart + payloadBytes)
        writer.append(type, kind, group, term, index, payload)
      }
    })
    return end
  }
}

function hasRows(index: GroupIndex): boolean {
  for (let entry = index.cutIndex + 1; entry <= index.lastIndex; entry++) {
    if (index.kindAt(index.slotOf(entry)) === ENTRY_KIND.rows) return true
  }
  return false
}

/** A text that changes with every change of the group's entries. */
function stateOf(index: GroupIndex): string {
  const slot = index.slotOf(index.lastIndex)
  return slot < 0 ? '' : `${index.cutIndex} ${index.sequenceAt(slot)} ${index.offsetAt(slot)}`
}
