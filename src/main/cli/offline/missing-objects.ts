/** Finds the objects that a dump's extents need and the bucket lacks, as a dump keeps none. */

import { objectIdOf } from '../../../codec/bucket/bucket-layout.ts'
import { decodeObject } from '../../../codec/rows.ts'
import type { ListedObjects } from '../../../shared/bucket/io-tasks.ts'
import type { Logger } from '../../base/logger.ts'
import { idSetsOf } from '../../bootstrap/listed-objects.ts'
import type { Row } from '../../bootstrap/stored-rows.ts'
import type { IoRunner } from '../../threads/io-pool.ts'

/** @param rows the loaded rows of objects */
export async function warnOfMissingObjects(
  io: IoRunner,
  rows: AsyncIterable<Row>,
  logger: Logger,
): Promise<void> {
  for await (const ids of idSetsOf(withExtents(rows))) {
    await removeStored(io, ids)
    if (ids.size === 0) continue
    const [objectId] = ids
    const text =
      `the bucket lacks objects that the dump lists, such as object/${objectId}, so their ` +
      'records cannot be read. Copy the objects, or load a newer dump. ' +
      '"waymark validate --storage" lists them'
    return logger.warn({ objectId }, text)
  }
}

async function* withExtents(rows: AsyncIterable<Row>): AsyncGenerator<Row> {
  for await (const row of rows) {
    if (decodeObject(row.key, row.value as Uint8Array).liveExtents > 0) yield row
  }
}

async function removeStored(io: IoRunner, ids: Set<string>): Promise<void> {
  let after: string | null = null
  do {
    const part: ListedObjects = await io.run({ type: 'listObjects', after })
    for (const { key } of part.objects) ids.delete(objectIdOf(key) as string)
    after = part.next
  } while (after !== null && ids.size > 0)
}
