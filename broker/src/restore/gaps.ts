/**
 * Gaps: offsets that a restore skips, because records that it cannot bring back may have had them.
 * A gap is an extent with one batch, a control record at its last offset. Clients pass over it, and
 * so come to the end of the log.
 */
import { crc32c } from '@node-rs/crc32'
import type { Metastore, OffsetRange, Partition } from 'waymark'
import { clock } from 'waymark/internal'
import { offsetsOf } from '../log/logs.ts'
import { encodeFooter, type ObjectExtent } from '../log/object-format.ts'
import { GAP_OFFSETS } from '../log/pending-log.ts'
import { whenRoom } from '../log/uploads.ts'
import { RecordBatch } from '../protocol/record-batch.ts'

const GAPS_AN_OBJECT = 1000
const CRC_AT = 17

/** A commit marker of no producer, without a time. */
const MARKER = [
  '0000000000000000 00000042 00000000 02 00000000', // offset, length, epoch, magic, CRC
  '0030 00000000', // transactional and control; last offset delta
  'ffffffffffffffff ffffffffffffffff', // first and max timestamp
  'ffffffffffffffff ffff ffffffff 00000001', // producer id, epoch, sequence; one record
  '20 00 00 00', // its length, attributes, timestamp delta, offset delta
  '08 0000 0001', // key: version, commit
  '0c 0000 00000000 00', // value: version, coordinator epoch; no headers
]
  .join('')
  .replaceAll(' ', '')

export function markerAt(offset: number, leaderEpoch: number): Buffer {
  const bytes = Buffer.from(MARKER, 'hex')
  new RecordBatch(bytes).assign(offset, leaderEpoch)
  bytes.writeUInt32BE(crc32c(bytes.subarray(CRC_AT + 4)), CRC_AT)
  return bytes
}

/**
 * Appends a gap to each of these partitions of one shard. Nothing else may write to them.
 * @param term the leader epoch of the gaps
 * @returns the gaps, in the order of the partitions
 */
export async function appendGaps(
  store: Metastore,
  partitions: readonly Partition[],
  term: number,
): Promise<OffsetRange[]> {
  const gaps: OffsetRange[] = []
  for (let at = 0; at < partitions.length; at += GAPS_AN_OBJECT) {
    const extents = await appendObject(store, partitions.slice(at, at + GAPS_AN_OBJECT), term)
    gaps.push(...extents.map(({ baseOffset, lastOffset }) => ({ baseOffset, lastOffset })))
  }
  return gaps
}

async function appendObject(
  store: Metastore,
  partitions: readonly Partition[],
  term: number,
): Promise<ObjectExtent[]> {
  const offsets = await Promise.all(partitions.map(offsetsOf))
  const markerBytes = MARKER.length / 2
  const extents = offsets.map(({ nextOffset }, i) => ({
    topicPartition: partitions[i],
    baseOffset: nextOffset,
    lastOffset: nextOffset + GAP_OFFSETS - 1,
    maxTimestamp: clock.wallMs(),
    position: i * markerBytes,
    sizeBytes: markerBytes,
  }))
  const markers = extents.map(({ lastOffset }) => markerAt(lastOffset, term))
  const body = Buffer.concat([...markers, encodeFooter(extents)])
  const [objectId] = await partitions[0].preregisterObjects(1, { overload: 'wait' })
  await whenRoom(() => store.objects.put(objectId, body))
  const footerPosition = markers.length * markerBytes
  const terms = extents.map(({ topicPartition, baseOffset }) => {
    return { topicPartition, terms: [{ term, startOffset: baseOffset }] }
  })
  // Each shard has its own restore point, so this one may have removed a topic that still exists.
  await store.addObjects(
    { objects: [{ objectId, footerPosition, sizeBytes: body.length, extents }], terms },
    { skipRefused: true, onMisaligned: 'reject', overload: 'wait' },
  )
  return extents
}
