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
 * 2. The copies are in the segment's start, which is on disk before the segment gets its name. So a
 *    crash leaves all copies or none.
 * 3. The originals count as dead when a record after the copies is durable.
 *
 * Nothing is copied while more than half of the log would have to be, or while the disk is full.
 */
import { corruption } from '../../codec/errors.ts'
import {
  decodeLogRecord,
  emptyLogRecord,
  encodeLogRecord,
  encodeVote,
  LOG_HARD_STATE,
} from '../../codec/log/log-format.ts'
import type { GroupIndex } from './group-index.ts'
import type { GroupTable } from './group-table.ts'
import type { SegmentTable } from './segment.ts'
import type { SegmentWriter } from './segment-writer.ts'

/** The most that one start() copies, and the greatest group that is copied. */
const COPIED_BYTES_MAX = 1048576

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

  /** Whether the log is too long, and its segments have changed since the last start(). */
  get isDue(): boolean {
    const { segments, writer, logBytesMax } = this.#options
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
    const chosen = this.#choose()
    const isOfUse = holding.some(index => chosen.has(index))
    if (isOfUse && this.#underWay === null && writer.isNextReady()) {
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
    if (!isOfUse || !writer.isNextReady()) return
    let offset = writer.beginSegment(Buffer.concat(whole.map(({ records }) => records)), 0)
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
}

/** A text that changes with every change of the group's entries. */
function stateOf(index: GroupIndex): string {
  const slot = index.slotOf(index.lastIndex)
  return slot < 0 ? '' : `${index.cutIndex} ${index.sequenceAt(slot)} ${index.offsetAt(slot)}`
}
