/**
 * Finds objects that a new cluster's extents need and the bucket lacks, as after a partial copy of
 * the bucket, or because a dump keeps none.
 *
 * A sample costs the same requests for any amount of data. It spreads over the order of the ids,
 * which is that of time, and has both ends: a copy that broke off, or was made of a running bucket,
 * lacks the newest objects, and a lifecycle rule takes the oldest.
 */

import { objectIdOf, objectKey } from '../../../codec/bucket/bucket-layout.ts'
import { MetastoreError } from '../../../codec/errors.ts'
import { ROW_TYPE } from '../../../codec/keys.ts'
import { decodeObject } from '../../../codec/rows.ts'
import type { ListedObjects } from '../../../shared/bucket/io-tasks.ts'
import { clock } from '../../../shared/clock.ts'
import { mapConcurrent } from '../../../shared/map-concurrent.ts'
import type { Metastore } from '../../api/metastore.ts'
import { idSetsOf, objectIdIn } from '../../bootstrap/listed-objects.ts'
import type { Row, Rows } from '../../bootstrap/stored-rows.ts'
import type { IoRunner } from '../../threads/io-pool.ts'

/** The bucket is asked for so many objects. */
const SAMPLE_MAX = 128
/** Of a restored store, so many shards are sampled, each by pages at so many points in time. */
const SHARDS_MAX = 8
const POINTS = 8
const PAGE_OBJECTS = 64
const GETS_AT_ONCE = 16
/** Enough to find any millisecond of 30 years. */
const BISECTIONS_MAX = 40
/** The clock of the source may have been ahead. */
const SKEW_MS = 86_400_000

/** Keeps evenly spread ids of a shard's objects, while a load writes its rows. */
export class RowSample {
  #ids: string[] = []
  #last: Row | undefined
  #count = 0
  #step = 1

  get ids(): string[] {
    return this.#last ? [...this.#ids, objectIdIn(this.#last)] : []
  }

  async *through(rows: Rows): AsyncGenerator<Row> {
    for await (const row of rows) {
      if (row.key[0] === ROW_TYPE.object && isNeeded(row)) this.#add(row)
      yield row
    }
  }

  #add(row: Row): void {
    this.#last = row
    if (this.#count++ % this.#step !== 0) return
    if (this.#ids.push(objectIdIn(row)) < 2 * SAMPLE_MAX) return
    this.#ids = this.#ids.filter((_, i) => i % 2 === 0)
    this.#step *= 2
  }
}

/** An object without bytes is never uploaded. */
function isNeeded({ key, value }: Row): boolean {
  const { liveExtents, sizeBytes } = decodeObject(key, value as Uint8Array)
  return liveExtents > 0 && sizeBytes > 0
}

/** @returns the id of a missing object, if a sample of these ids has one */
export async function firstMissing(
  io: IoRunner,
  ids: readonly string[],
): Promise<string | undefined> {
  const sample = sampleAmong(ids)
  const sizes = await io.run({ type: 'sizes', keys: sample.map(objectKey) })
  return sample.find((_, i) => sizes[i] === null)
}

function sampleAmong(ids: readonly string[]): readonly string[] {
  return spread([...new Set(ids)].sort(), SAMPLE_MAX)
}

/** At most `count` items at even distances, with the first and the last. */
function spread<T>(items: readonly T[], count: number): readonly T[] {
  if (items.length <= count) return items
  const distance = (items.length - 1) / (count - 1)
  return Array.from({ length: count }, (_, i) => items[Math.round(i * distance)])
}

/** As firstMissing(), but it misses none, and so lists the bucket. @param rows of objects */
export async function firstUnlisted(
  io: IoRunner,
  rows: AsyncIterable<Row>,
): Promise<string | undefined> {
  for await (const ids of idSetsOf(needed(rows))) {
    await removeStored(io, ids)
    for (const id of ids) return id
  }
  return undefined
}

async function* needed(rows: AsyncIterable<Row>): AsyncGenerator<Row> {
  for await (const row of rows) if (isNeeded(row)) yield row
}

async function removeStored(io: IoRunner, ids: Set<string>): Promise<void> {
  let after: string | null = null
  do {
    const part: ListedObjects = await io.run({ type: 'listObjects', after })
    for (const { key } of part.objects) ids.delete(objectIdOf(key) as string)
    after = part.next
  } while (after !== null && ids.size > 0)
}

/** @param lister what has rows for the object, such as 'the dump' */
export function missingText(objectId: string, lister: string, remedy: string): string {
  return (
    `the bucket lacks objects that ${lister} lists, such as object/${objectId}, so their records ` +
    `cannot be read. ${remedy}. "waymark validate --storage" lists them`
  )
}

/** For a store that a restore has just opened. The restore is done, so this never rejects. */
export async function warnOfMissingObjects(
  store: Metastore,
  warn: (message: string) => void,
): Promise<void> {
  try {
    const shards = spread([...Array(store.shardCount).keys()], SHARDS_MAX)
    const ids = await mapConcurrent(shards, SHARDS_MAX, shard => sampleOf(store, shard))
    const sample = sampleAmong(ids.flat())
    const areThere = await mapConcurrent(sample, GETS_AT_ONCE, id => isInBucket(store, id))
    const objectId = sample.find((_, i) => !areThere[i])
    const remedy = 'If the bucket is a copy, complete its folder object/'
    if (objectId !== undefined) warn(missingText(objectId, 'the restored cluster', remedy))
  } catch (error) {
    const { message } = error as Error
    warn(`could not look for missing objects: ${message}. Run "waymark validate --storage"`)
  }
}

async function isInBucket({ objects }: Metastore, objectId: string): Promise<boolean> {
  try {
    await objects.get(objectId, { position: 0, sizeBytes: 1 })
    return true
  } catch (error) {
    if (error instanceof MetastoreError && error.code === 'OUT_OF_RANGE') return false
    throw error
  }
}

async function sampleOf(store: Metastore, shard: number): Promise<string[]> {
  const ids: string[] = []
  const pageFrom = async (time: number): Promise<{ times: number[]; isLast: boolean }> => {
    const query = { after: idAt(time), limit: PAGE_OBJECTS }
    const { objects, endOfStream } = await store.listObjects(shard, query)
    for (const { objectId, sizeBytes } of objects) if (sizeBytes > 0) ids.push(objectId)
    return { times: objects.map(({ objectId }) => timeOf(objectId)), isLast: endOfStream }
  }
  const first = await pageFrom(0)
  if (first.isLast) return ids
  // Pages only go forward, so the last one is found by bisection.
  let [low, high] = [Math.max(...first.times), clock.wallMs() + SKEW_MS]
  for (let left = BISECTIONS_MAX; left > 0 && high - low > 1; left--) {
    const middle = Math.floor((low + high) / 2)
    const { times, isLast } = await pageFrom(middle)
    if (times.length === 0) high = middle
    else low = Math.max(...times)
    if (times.length > 0 && isLast) break
  }
  const [oldest] = first.times
  for (let i = 1; i <= POINTS; i++) {
    await pageFrom(Math.floor(oldest + ((low - oldest) * i) / POINTS))
  }
  return ids
}

/** An object's id begins with 48 bits of milliseconds. */
function timeOf(objectId: string): number {
  return Number.parseInt(objectId.slice(0, 8) + objectId.slice(9, 13), 16)
}

/** Sorts before every id of that millisecond. */
function idAt(time: number): string {
  const hex = time.toString(16).padStart(12, '0')
  return `${hex.slice(0, 8)}-${hex.slice(8)}-0000-0000-000000000001`
}
