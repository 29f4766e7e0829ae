/**
 * The rules by which a lookup finds the extent that holds an offset, without merging the sources.
 * Each is asked for its last row at or before the offset, the newest source first: memtables
 * (view/memtable-lookup.ts), then tables (view/table-search.ts).
 *
 *  - An extent that holds the offset is the answer. Extents of a partition never overlap, and a
 *    write that replaces extents covers their offsets in the same batch.
 *  - After a delete, or an extent that ends before the offset, the next source is asked. But the
 *    rows before that last row were not seen, and any of them may hide an older extent. So an older
 *    source may only answer with a later extent, and a lookup keeps `deletedAt`: the greatest base
 *    offset of the last rows that it has met, or -1.
 *    For example, retention deletes extents 0 to 9, which leaves deletes in the memtable. A lookup
 *    of extent 12 finds the delete of 9 there, and then extent 12 in a table. But if a topic is
 *    removed and its id is used again, the new log's last extent follows the deletes of the old
 *    one, and a table may still have a removed extent that reaches past the new log's end.
 *  - A key with several versions, or a row above the sequence, is UNCLEAR.
 *  - A memtable first tries the extent that has replaced its last row (memtable/replacements.ts).
 */

/** The lookup goes on to the next source. */
export const NOT_HERE = 0
/** Only a scan that merges the sources can tell. */
export const UNCLEAR = 1
export const FOUND = 2
export type Outcome = typeof NOT_HERE | typeof UNCLEAR | typeof FOUND
