/**
 * The sizes of a log's segments, and of their reserves. The *reserve* is the last quarter of the
 * newest segment. Until the next file exists, rows stay out of it, so that the votes, manifests and
 * truncations which free a full disk have room.
 */
import { LOG_ALIGNMENT_BYTES } from '../../codec/log/log-format.ts'

/** The first segment is small, since many logs stay small. */
const FIRST_SEGMENT_BYTES = 1048576
/**
 * With 'os', records wait at the end of a segment until all of it is synced. Few large segments
 * cost less of that: rows were loaded a fifth faster than with 8 MiB.
 */
const SEGMENT_BYTES_MAX = { fsync: 8388608, os: 67108864 }
/** Smaller ones would cost more for their creation than for their records. */
const SMALL_SEGMENT_BYTES = 65536
const RESERVE_SHARE = 1 / 4

/** The greatest size of ordinary segments. Only whole ones can be removed, so they are small. */
export function segmentBytesFor(logBytesMax: number, durability: 'fsync' | 'os'): number {
  const quarter = Math.floor(logBytesMax / 32) * 8
  return Math.min(SEGMENT_BYTES_MAX[durability], Math.max(SMALL_SEGMENT_BYTES, quarter))
}

export class SegmentSizes {
  /** The greatest size of an ordinary segment. */
  readonly max: number
  /** The size of the first segment. No smaller one is made for rows. */
  readonly first: number
  /** The size of a segment on a full disk, when the reserve is used up. */
  readonly min: number

  constructor(segmentBytesMax: number) {
    this.max = segmentBytesMax
    this.first = Math.min(segmentBytesMax, FIRST_SEGMENT_BYTES)
    this.min = Math.min(segmentBytesMax, SMALL_SEGMENT_BYTES)
  }

  /** Segments double in size up to the greatest one. */
  after(previousBytes: number): number {
    return this.#ordinary(2 * previousBytes)
  }

  reserveOf(sizeBytes: number): number {
    return this.#ordinary(sizeBytes) * RESERVE_SHARE
  }

  /** Whether records have taken more than half of the segment's last quarter. */
  isNearlyUsedUp({ sizeBytes, roomBytes }: { sizeBytes: number; roomBytes: number }): boolean {
    return roomBytes < (Math.min(this.max, sizeBytes) * RESERVE_SHARE) / 2
  }

  /** The smallest segment that has room for its header, these rows and its reserve. */
  forRows(headerBytes: number, rowBytes: number): number {
    const usedBytes = headerBytes + Math.max(headerBytes, rowBytes)
    const sizeBytes = usedBytes + this.reserveOf(usedBytes / (1 - RESERVE_SHARE))
    return Math.max(this.first, aligned(sizeBytes))
  }

  /** The next size to try when the disk has no room for `sizeBytes`. */
  halved(sizeBytes: number, bytesMin: number): number {
    return Math.max(bytesMin, aligned(sizeBytes / 2))
  }

  #ordinary(sizeBytes: number): number {
    return Math.min(this.max, Math.max(this.first, sizeBytes))
  }
}

function aligned(bytes: number): number {
  return Math.ceil(bytes / LOG_ALIGNMENT_BYTES) * LOG_ALIGNMENT_BYTES
}
