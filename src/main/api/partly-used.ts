/** Finds the objects that have extents, and also bytes before their footer that belong to none. */
import type { IdRange, PartlyUsedPage } from '../../api.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { formatUuid } from '../../codec/uuid.ts'
import { checkArray, checkEach, checkId } from '../base/checks.ts'
import type { Engine } from '../node/engine.ts'
import { readObjects } from '../storage/object-watch.ts'
import type { ObjectChanges } from '../storage/shard-storage.ts'

const RANGES_MAX = 10_000

/** See ShardStorage.partlyUsedSince(). Also undefined when this node does not lead the shard. */
export async function partlyUsedChanges(
  { clusterNode, clusterShards }: Engine,
  shard: number,
  sequence: number | undefined,
  goesOn: () => boolean,
): Promise<ObjectChanges | undefined> {
  if (clusterShards[shard].local.tenure?.storage === undefined) return undefined
  return await clusterNode.storage.led(shard).partlyUsedSince(sequence, goesOn)
}

/** See Metastore.listPartlyUsed(). */
export async function partlyUsedPage(
  { clusterShards }: Engine,
  shard: number,
  ranges: readonly IdRange[],
): Promise<PartlyUsedPage> {
  const checked = checkRanges(ranges)
  clusterShards[shard].expectReplica()
  const page = await readObjects(clusterShards[shard].local, checked, 'partly used')
  const objects = page.objects.map(({ isPreregistered, sequence, ...object }) => object)
  return { objects, left: [...page.left], rowCount: page.rowCount }
}

function checkRanges(ranges: readonly IdRange[]): IdRange[] {
  const { length } = checkArray(ranges, 'ranges')
  if (length > RANGES_MAX) {
    throw invalidRequest(`ranges must have at most ${RANGES_MAX} elements, not ${length}`)
  }
  let before = ''
  return checkEach(ranges, 'ranges', (range, field) => {
    if (checkArray(range, field).length !== 2) throw invalidRequest(`${field} must have two ids`)
    const [first, last] = checkEach(range, field, (id, name) => formatUuid(checkId(id, name)))
    if (first <= before || last < first) {
      throw invalidRequest(`${field} must ascend, and begin after the range before it`)
    }
    before = last
    return [first, last]
  })
}
