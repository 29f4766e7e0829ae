/** The answers of many lookups in typed arrays, which the caller owns and uses again. */
import type { ExtentLocation, ObjectId } from '../../api.ts'
import { invalidRequest, type MetastoreError } from '../../codec/errors.ts'
import { locatedExtent } from '../../codec/located-extent.ts'
import { formatUuid, UUID_BYTES } from '../../codec/uuid.ts'
import { checkNumber } from '../base/checks.ts'

/** 72 bytes each. */
const ROWS_MAX = 1_000_000

/**
 * Filled by findByOffsetsInto(): row `i` of each column is the field of an ExtentLocation for query
 * `i`. A query that has failed is in `errors`, and its numbers are NaN.
 */
export class ExtentColumns {
  /** The maximum number of queries in one call. */
  readonly capacity: number
  readonly baseOffsets: Float64Array
  readonly lastOffsets: Float64Array
  readonly maxTimestamps: Float64Array
  readonly positions: Float64Array
  readonly sizesBytes: Float64Array
  readonly footerPositions: Float64Array
  readonly objectSizesBytes: Float64Array
  /** 16 bytes for each row; objectId() gives the text. */
  readonly objectIds: Uint8Array
  /** The queries of the last call that have failed, by row. */
  readonly errors: Map<number, MetastoreError> = new Map()
  /** The number of rows that the last call has filled. It is 0 until that call has succeeded. */
  length = 0

  /** @throws INVALID_REQUEST unless `capacity` is from 1 to 1 000 000 */
  constructor(capacity: number) {
    this.capacity = checkNumber(capacity, 'capacity', ROWS_MAX, 1)
    this.baseOffsets = new Float64Array(capacity)
    this.lastOffsets = new Float64Array(capacity)
    this.maxTimestamps = new Float64Array(capacity)
    this.positions = new Float64Array(capacity)
    this.sizesBytes = new Float64Array(capacity)
    this.footerPositions = new Float64Array(capacity)
    this.objectSizesBytes = new Float64Array(capacity)
    this.objectIds = new Uint8Array(capacity * UUID_BYTES)
  }

  /** @throws the error of the row's query; INVALID_REQUEST for a row without a result */
  objectId(row: number): ObjectId {
    if (this.length === 0)
      throw invalidRequest(
        'the columns hold no results; fill them with a lookup that succeeds first',
      )
    checkNumber(row, 'row', this.length - 1)
    const error = this.errors.size > 0 ? this.errors.get(row) : undefined
    if (error !== undefined) throw error
    return formatUuid(this.objectIds, row * UUID_BYTES)
  }

  /**
   * A row in the form that findByOffset() returns.
   * @throws as objectId()
   */
  location(row: number): ExtentLocation {
    return locatedExtent(
      this.objectId(row),
      this.baseOffsets[row],
      this.lastOffsets[row],
      this.maxTimestamps[row],
      this.positions[row],
      this.sizesBytes[row],
      this.footerPositions[row],
      this.objectSizesBytes[row],
    )
  }
}
