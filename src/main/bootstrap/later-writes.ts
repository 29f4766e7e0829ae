/**
 * Finds what the source of a split has written since its dump. The load, each start of the new
 * cluster and the source's retirement ask, because the source can be started again at any time.
 */
import { tailKey, tailOfKey, tailPrefix } from '../../codec/bucket/bucket-layout.ts'
import type { ClusterFile } from '../../codec/bucket/cluster-file.ts'
import type { Manifest } from '../../codec/bucket/manifest.ts'
import type { TailName } from '../../codec/bucket/tail.ts'
import { readCommitted } from '../../shared/bucket/bucket-reads.ts'
import { mapConcurrent } from '../../shared/map-concurrent.ts'
import { plural, timeText } from '../base/units.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'
import { isHousekeeping } from './housekeeping.ts'
import { missingObject, namesBelow, retrying, rowsOfTable } from './restore-source.ts'
import { readShutdown, type Shutdown } from './shutdown-notes.ts'
import { batchRows, type Row } from './stored-rows.ts'

const SHARDS_AT_ONCE = 16

interface LaterInShard {
  /** The number of writes after the dump that the bucket has. */
  readonly shipped: number
  /** The number of further writes that only the nodes' disks have. Undefined if that is unknown. */
  readonly unshipped: number | undefined
  /** Whether any of these writes is more than housekeeping. */
  readonly hasData: boolean
  /** Whether a compaction may have dropped later deletes, which `hasData` then misses. */
  readonly isFlushed: boolean
  /** When the bucket got the newest later write; 0 if it has none. */
  readonly shippedAt: number
}

export interface LaterWrites extends Omit<Shutdown, 'finals'> {
  readonly clusterId: string
  readonly shards: readonly LaterInShard[]
}

/** @param dumped the dump's last sequence of each shard. @throws CORRUPTION */
export async function findLaterWrites(
  io: IoRunner,
  source: ClusterFile,
  dumped: readonly number[],
): Promise<LaterWrites> {
  const { finals, ...nodes } = await readShutdown(io, source)
  const shards = await mapConcurrent(source.shards, SHARDS_AT_ONCE, (shard, i) =>
    retrying(io, () => laterInShard(io, shard, dumped[i], finals[i])),
  )
  return { clusterId: source.clusterId, shards, ...nodes }
}

async function laterInShard(
  io: IoRunner,
  shard: string,
  dumped: number,
  final: number,
): Promise<LaterInShard> {
  // The tails are listed first, because one that is gone has its rows in a later manifest.
  const listed = await namesBelow(io, tailPrefix(shard), tailOfKey)
  const manifest = await readCommitted(bucketOf(io), shard, undefined)
  const flushed = Math.max(dumped, manifest?.lastSequence ?? 0)
  const tails = listed.filter(({ last }) => last > flushed).sort((a, b) => b.last - a.last)
  const newest = tails.at(0)?.last ?? flushed
  const unshipped = Number.isFinite(final) ? Math.max(0, final - newest) : undefined
  const later = { shipped: newest - dumped, unshipped, isFlushed: flushed > dumped }
  const hasUnshipped = (unshipped ?? 0) > 0
  if (newest === dumped) return { ...later, hasData: hasUnshipped, shippedAt: 0 }
  const tail = tails[0] && (await io.run({ type: 'readTail', key: tailKey(tails[0]) }))
  const shippedAt = (tail ?? manifest)?.createdAt ?? 0
  for await (const row of rowsAfter(io, tails, manifest, dumped)) {
    if (row.sequence > dumped && !isHousekeeping(row)) return { ...later, hasData: true, shippedAt }
  }
  return { ...later, hasData: hasUnshipped, shippedAt }
}

/** The rows of the files that reach beyond `sequence`. The newest files come first. */
async function* rowsAfter(
  io: IoRunner,
  tails: readonly TailName[],
  manifest: Manifest | null,
  sequence: number,
): AsyncGenerator<Row> {
  for (const key of tails.map(tailKey)) {
    const tail = await io.run({ type: 'readTail', key })
    if (tail === null) throw missingObject(key)
    yield* batchRows(tail.batches)
  }
  const tables = (manifest?.tables ?? []).filter(one => one.greatestSequence > sequence)
  for (const table of tables.sort((a, b) => b.greatestSequence - a.greatestSequence)) {
    yield* rowsOfTable(io, table)
  }
}

/** How many later writes there are, and when: `3 writes, the last at about …`. */
export function countOf({ shards }: LaterWrites): string {
  const count = shards.reduce((sum, { shipped, unshipped = 0 }) => sum + shipped + unshipped, 0)
  const time = Math.max(...shards.map(({ shippedAt }) => shippedAt))
  const when = time > 0 ? `the last at about ${timeText(time)}` : "only on its nodes' disks"
  return `${plural(count, 'write')}, ${when}`
}

/** Says why the source's disks may have more writes than the bucket; undefined if they have not. */
export function doubtOf({
  clusterId,
  shards,
  unstopped,
  wasOpened,
}: LaterWrites): string | undefined {
  if (!wasOpened || shards.every(({ unshipped }) => unshipped !== undefined)) return undefined
  const who = unstopped.map(nodeId => `node ${nodeId}`).join(', ') || 'the last leaders'
  return (
    `the bucket shows no graceful shutdown of ${who} of cluster ${clusterId}, whose disks may ` +
    'have acknowledged writes that the dump lacks'
  )
}

/** The way to a split that has all writes. */
export function howToRepeat(newId: string): string {
  return (
    'start all nodes of the old cluster, stop them gracefully, run ' +
    `"waymark retire ${newId}" with an old config, and split again with a new dump file, ` +
    'dataDir and clusterId'
  )
}
