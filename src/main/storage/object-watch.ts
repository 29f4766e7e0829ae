/**
 * Finds the objects of a shard that have become unused, or partly used, at the cost of what has
 * changed: it reads only memtables, and tables with rows newer than its last look. Commits pay
 * nothing for it.
 *
 * Invariant: if an object's row is of the watched kind, and was written after the watch's beginning
 * and up to `sequence`, then its id is in `ids`, or take() has returned it since that write.
 */
import type { CollectableObject, ObjectUse } from '../../shared/reads/object-reads.ts'
import { Slots } from '../base/slots.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import { AS_UPKEEP } from '../threads/call-limits.ts'
import { ALL_IDS, type IdRange, IdRanges } from './id-ranges.ts'

/** Each range of a page takes a seek. */
const PAGE_RANGES = 64

type WatchedShard = Pick<LocalShard, 'reads' | 'visibleSequence'>

export interface ObjectPage {
  readonly objects: readonly CollectableObject[]
  /** How many rows were new enough, of whatever use. */
  readonly rowCount: number
  /** The ranges that are still to be read. */
  readonly left: readonly IdRange[]
}

/** Reads the first rows of ascending ranges. @param fromSequence older rows are left out */
export async function readObjects(
  shard: WatchedShard,
  ranges: readonly IdRange[],
  use: ObjectUse,
  fromSequence = 0,
): Promise<ObjectPage> {
  const some = ranges.slice(0, PAGE_RANGES).map(([first, last]) => ({ first, last }))
  const args = { ranges: some, isInUse: use === 'partly used', fromSequence }
  const page = await shard.reads.read('scanCollectable', args, undefined, AS_UPKEEP)
  const { objects, rowCount, next } = page
  if (next === undefined) return { objects, rowCount, left: ranges.slice(PAGE_RANGES) }
  const left = ranges.filter(([, last]) => last >= next)
  if (left[0][0] < next) left[0] = [next, left[0][1]]
  return { objects, rowCount, left }
}

export class ObjectWatch {
  sequence: number
  ids: IdRanges
  /** Changed rows that it has read. */
  rowCount = 0
  readonly #shard: WatchedShard
  readonly #use: ObjectUse
  readonly #turns = new Slots(1)
  /** The look under way, and the sequence that it will have reached. */
  #look: { readonly upTo: number; left: readonly IdRange[] } | undefined

  /** @param from absent: nothing is known, so any object may be of the watched kind */
  constructor(
    shard: WatchedShard,
    use: ObjectUse,
    from?: { readonly sequence: number; readonly ids: readonly IdRange[] },
  ) {
    this.#shard = shard
    this.#use = use
    this.sequence = from?.sequence ?? shard.visibleSequence
    this.ids = new IdRanges(from?.ids ?? ALL_IDS)
  }

  /**
   * Reads the changes up to a visible sequence, a page at a time, while `goesOn` says so.
   * @returns whether it has got there; else the next call goes on
   */
  async reach(sequence: number, goesOn: () => boolean): Promise<boolean> {
    while (this.sequence < sequence && goesOn()) await this.#turns.run(() => this.#step(sequence))
    return this.sequence >= sequence
  }

  /** Empties `ids`. The caller adds again what it has not dealt with. */
  take(): IdRange[] {
    const taken = this.ids.list()
    this.ids = new IdRanges()
    return taken
  }

  async #step(sequence: number): Promise<void> {
    if (this.sequence >= sequence) return
    this.#look ??= { upTo: this.#shard.visibleSequence, left: ALL_IDS }
    const look = this.#look
    const page = await readObjects(this.#shard, look.left, this.#use, this.sequence + 1)
    for (const { objectId } of page.objects) this.ids.add(objectId)
    this.rowCount += page.rowCount
    look.left = page.left
    if (look.left.length > 0) return
    this.sequence = look.upTo
    this.#look = undefined
  }
}
