/** The calls that metrics() counts. A call's position is its number on every thread. */

export const CALL_NAMES: readonly string[] = [
  ...['getOffsets', 'getSize', 'findByOffset', 'findByOffsetSync', 'findByOffsets'],
  ...['findByOffsetsInto', 'findByTimestamp', 'getOffsetForBytes', 'getTermForOffset'],
  ...['getEndOffsetForTerm', 'listExtents', 'listPartitions', 'getCompactionInfo'],
  ...['getLevelingInfo', 'validate', 'listObjects', 'getObjectStates'],
  ...['preregisterObjects', 'addObjects', 'replaceObjects', 'compactObjects'],
  ...['commitCompaction', 'setStartOffset', 'removeTopics'],
  ...['records.get', 'records.getSync', 'records.getMany', 'records.hasMany', 'records.page'],
  'records.batch',
  ...['flush', 'compact', 'collectGarbage', 'checkpoint', 'checkpoints', 'deleteCheckpoint'],
  ...['transferLeadership', 'changeMembers', 'shipTail', 'sourceOf', 'relatives'],
  ...['partlyUsedSince', 'listPartlyUsed', 'catchUp', 'readBarrier'],
  ...['newObjectId', 'append', 'planFetch'],
]

/** Counts the rows in a call's first two arguments, which the call may have rejected. */
export type RowsOf = (first: unknown, second: unknown) => number

const lengthOf = (list: unknown): number => (Array.isArray(list) ? list.length : 0)
const lengthOfSecond: RowsOf = (_, second) => lengthOf(second)

/** The calls that take a batch. */
export const ROWS_OF: Readonly<Record<string, RowsOf | undefined>> = {
  findByOffsets: lengthOf,
  findByOffsetsInto: lengthOf,
  getCompactionInfo: lengthOf,
  getLevelingInfo: lengthOf,
  addObjects: extentsOf,
  append: request => lengthOf((request as { batches?: unknown } | undefined)?.batches),
  planFetch: lengthOf,
  'records.getMany': lengthOfSecond,
  'records.hasMany': lengthOfSecond,
  'records.batch': lengthOfSecond,
}

function extentsOf(request: unknown): number {
  let extents = 0
  try {
    for (const object of (request as { objects: { extents: unknown }[] }).objects) {
      extents += lengthOf(object.extents)
    }
  } catch {
    // The request is malformed. The call rejects it, so its rows are not counted.
  }
  return extents
}

export type CallKind = 'reads' | 'writes'

/** Finds the rows that name a call's partitions, in its first argument or its target. */
export type PartitionsOf = (first: unknown, target: unknown) => unknown

const itself: PartitionsOf = first => first
const inField =
  (name: string): PartitionsOf =>
  first =>
    (first as Record<string, unknown> | undefined)?.[name]

/** The calls that count for the busiest partitions. The result is a row, or an array of rows. */
export const PARTITIONS_OF: Readonly<Record<string, [CallKind, PartitionsOf] | undefined>> = {
  ...Object.fromEntries(
    [
      ...['getOffsets', 'getSize', 'findByOffset', 'findByOffsets', 'findByOffsetsInto'],
      ...['findByTimestamp', 'getOffsetForBytes', 'getTermForOffset', 'getEndOffsetForTerm'],
      ...['listExtents', 'getCompactionInfo', 'getLevelingInfo', 'records.get', 'records.getSync'],
      ...['records.getMany', 'records.hasMany', 'records.page', 'planFetch'],
    ].map(call => [call, ['reads', itself]]),
  ),
  findByOffsetSync: ['reads', (_, target) => target],
  addObjects: ['writes', inField('terms')],
  append: ['writes', inField('batches')],
  replaceObjects: ['writes', inField('expectedEpochs')],
  compactObjects: ['writes', inField('updates')],
  commitCompaction: ['writes', inField('updates')],
  setStartOffset: ['writes', itself],
  'records.batch': ['writes', itself],
}
