/** A topic partition, and where one thread found its extents last. */
import { TP_BYTES } from '../../codec/keys.ts'
import type { Shape } from '../../codec/shape.ts'
import { ExtentHints } from './extent-hints.ts'

/** The trail through no tables. It has a double, so that V8 stores all trails alike. */
const NO_TRAIL: number[] = [Number.NaN]

/** The offsets that a log had at a sequence. Both are 0 for an unknown partition. */
export interface LogEnds {
  sequence: number
  readonly startOffset: number
  nextOffset: number
}

/** The last few extents of a log, as its leader planned them at a sequence. */
export interface LogTail {
  sequence: number
  firstOffset: number
  nextOffset: number
  readAtMs: number
}

/** It is itself the hints for the newest memtable, which spares a lookup a load. */
export class ExtentsPlace extends ExtentHints {
  /** As in keys: topic UUID and partition, 20 bytes. Do not change it. */
  readonly tp: Uint8Array
  /** Where tables have its extents (view/extent-trail.ts). */
  trail: number[] = NO_TRAIL
  /** The newest that a read has found (view/known-ends.ts). */
  ends: LogEnds | undefined = undefined
  /** Only on a node without a replica (api/log-tails.ts). */
  tail: LogTail | undefined = undefined

  constructor(tp: Uint8Array) {
    super()
    this.tp = tp
  }

  /** Remembers the ends of the log, unless newer ones are known. */
  noteEnds(sequence: number, startOffset: number, nextOffset: number): LogEnds {
    const ends = { sequence, startOffset, nextOffset }
    if (this.ends === undefined || this.ends.sequence < sequence) this.ends = ends
    return ends
  }
}

export const extentsPlace: Shape<ExtentsPlace> = {
  put: (out, place) => out.raw(place.tp),
  get: reader => new ExtentsPlace(reader.raw(TP_BYTES)),
}
