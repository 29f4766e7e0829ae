/**
 * Goal: listObjects() gives each object that has extents once, in id order, with the bytes in use.
 * Method: one store whose objects lie between many preregistrations, from memory and from tables,
 * also as an attached store and a read replica see it.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type ListedObject, Metastore, ReadReplica } from '../../src/index.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const topicId = randomUUID()
const [DROPPED, KEPT] = [0, 1].map(partition => ({ topicId, partition }))
const objectStore = `memory:${topicId}`

let directory: string
let store: Metastore
let expected: Omit<ListedObject, 'updatedAt'>[]

/** The first object loses all its extents, the second one of two, the others none. */
before(async () => {
  directory = await temporaryDirectory()
  store = await Metastore.open({ dataDir: join(directory, 'data'), objectStore, shards: 1 })
  // Further apart than one read scans.
  const ids = (await store.preregisterObjects(KEPT, 1500)).sort().filter((_, i) => i % 300 === 0)
  const extent = (baseOffset: number, position: number, sizeBytes: number) => {
    return { baseOffset, lastOffset: baseOffset, maxTimestamp: 1, position, sizeBytes }
  }
  const objects = ids.map((objectId, i) => {
    const extents = [{ topicPartition: DROPPED, ...extent(i, 0, 10) }]
    if (i > 0) extents.push({ topicPartition: KEPT, ...extent(i - 1, 10, 30) })
    return { objectId, footerPosition: 40, sizeBytes: 50, extents }
  })
  const terms = [DROPPED, KEPT].map(topicPartition => {
    return { topicPartition, terms: [{ term: 1, startOffset: 0 }] }
  })
  await store.addObjects({ objects, terms })
  await store.setStartOffset(DROPPED, 2)
  expected = ids.slice(1).map((objectId, i) => ({
    ...{ objectId, sizeBytes: 50, footerPosition: 40, dataBytes: 40 },
    ...(i === 0 ? { usedBytes: 30, extentCount: 1 } : { usedBytes: 40, extentCount: 2 }),
  }))
})
after(async () => {
  await store.close()
  await rm(directory, { recursive: true })
})

async function expectAll(reader: Pick<Metastore, 'listObjects'>): Promise<void> {
  const { objects, endOfStream } = await reader.listObjects(0)
  assert.deepEqual(
    objects.map(({ updatedAt, ...rest }) => rest),
    expected,
  )
  assert.ok(objects[0].updatedAt >= objects[1].updatedAt && objects[1].updatedAt > 0)
  assert.equal(endOfStream, true)
}

test('objects with extents are listed with their bytes in use, by every kind of reader', async () => {
  await expectAll(store)
  await store.flush()
  await expectAll(store)
  await using attached = await Metastore.attach(store.share())
  await expectAll(attached)
  const { clusterId } = store
  const dataDir = join(directory, 'replica')
  await using replica = await ReadReplica.open({ dataDir, objectStore, clusterId })
  await expectAll(replica)
})

test('pages go on after an id, and only the last one says that it is', async () => {
  const ids = expected.map(({ objectId }) => objectId)
  const pageOf = async (query: { after?: string; limit: number }): Promise<unknown> => {
    const { objects, endOfStream } = await store.listObjects(0, query)
    return [objects.map(({ objectId }) => objectId), endOfStream]
  }
  assert.deepEqual(await pageOf({ limit: 2 }), [ids.slice(0, 2), false])
  assert.deepEqual(await pageOf({ after: ids[1], limit: 2 }), [ids.slice(2), true])
  assert.deepEqual(await pageOf({ after: ids[3], limit: 1 }), [[], true])
})

test('a wrong shard, id, limit or field is named', async () => {
  const refused = (list: Promise<unknown>, message: RegExp): Promise<void> =>
    assert.rejects(list, { code: 'INVALID_REQUEST', message })
  await refused(store.listObjects(1), /^shard /)
  await refused(store.listObjects(0, { after: 'x' }), /after must be a UUID/)
  await refused(store.listObjects(0, { limit: 0 }), /limit /)
  await refused(store.listObjects(0, { limit: 100_001 }), /limit /)
  await refused(store.listObjects(0, { limti: 1 } as object), /limti/)
})
