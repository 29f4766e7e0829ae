/**
 * Goal: a collection costs what has changed, also after a restart, and leaves no garbage for good.
 * Method: the blocks that rounds read in two stores, of which one has ten times the objects.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { decodeUnused, encodeUnused } from '../../src/codec/bucket/unused-file.ts'
import { Metastore } from '../../src/index.ts'
import { MemoryObjectStore } from '../../src/shared/bucket/stores/memory-object-store.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const TP = { topicId: '22222222-2222-4222-8222-222222222222', partition: 0 }
const SMALL = 5000

/** Each extent has one offset, and an object of its own. */
class Scene implements AsyncDisposable {
  readonly bucket = new MemoryObjectStore()
  store!: Metastore
  #dataDir = ''
  #next = 0

  static async open(size: number): Promise<Scene> {
    const scene = new Scene()
    scene.#dataDir = await temporaryDirectory()
    await scene.#open()
    for (let left = size; left > 0; left -= 1000) await scene.append(1000)
    await scene.store.compact()
    await scene.store.collectGarbage()
    return scene
  }

  async #open(preregistrationTtlMs = 3_600_000): Promise<void> {
    this.store = await Metastore.open({
      dataDir: this.#dataDir,
      objectStore: this.bucket,
      shards: 1,
      durability: 'os',
      garbageDelayMs: 0,
      garbageIntervalMs: null,
      preregistrationTtlMs,
    })
  }

  async reopen(preregistrationTtlMs?: number): Promise<void> {
    await this.store.close()
    await this.#open(preregistrationTtlMs)
  }

  async append(count: number): Promise<void> {
    const terms = [{ topicPartition: TP, terms: [{ term: 1, startOffset: this.#next }] }]
    const objects = (await this.store.preregisterObjects(TP, count)).map(objectId => {
      const offsets = { baseOffset: this.#next, lastOffset: this.#next++ }
      const extent = { topicPartition: TP, ...offsets, maxTimestamp: 1, position: 0, sizeBytes: 9 }
      return { objectId, footerPosition: 9, sizeBytes: 10, extents: [extent] }
    })
    await this.store.addObjects({ objects, terms })
  }

  /** @returns the blocks that it has read */
  async collect(objects: number): Promise<number> {
    const blocks = async (): Promise<number> => {
      const { storage } = await this.store.status()
      return storage.blockHits + storage.blockMisses
    }
    const before = await blocks()
    assert.equal((await this.store.collectGarbage()).objects, objects)
    return (await blocks()) - before
  }

  async markKey(): Promise<string> {
    const { objects } = await this.bucket.list('shard/')
    return objects.find(({ key }) => key.endsWith('/unused.json'))?.key ?? assert.fail('no mark')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.store.close()
    await rm(this.#dataDir, { recursive: true })
  }
}

test('ten times the objects cost a collection no more blocks', async () => {
  const measure = async (size: number): Promise<number[]> => {
    await using scene = await Scene.open(size)
    const change = async (start: number): Promise<void> => {
      await scene.append(500)
      await scene.store.setStartOffset(TP, start)
      await scene.store.flush()
    }
    await change(20)
    const usual = await scene.collect(20)
    await change(40)
    await scene.store.compact()
    const afterCompaction = await scene.collect(20)
    await scene.store.flush()
    await scene.collect(0)
    await change(60)
    await scene.reopen()
    return [usual, afterCompaction, await scene.collect(20)]
  }
  const [small, large] = [await measure(SMALL), await measure(10 * SMALL)]
  for (const [i, blocks] of large.entries()) {
    assert.ok(blocks <= 1.1 * small[i] + 2, `${small}; ${large}`)
  }
})

test('ten times the waiting objects cost a round no more blocks, and a restart loses none', async () => {
  const measure = async (waiting: number): Promise<number[]> => {
    await using scene = await Scene.open(SMALL + 2000)
    const { store } = scene
    await store.checkpoint('first')
    await store.setStartOffset(TP, 100)
    await store.checkpoint('second')
    await store.setStartOffset(TP, 100 + waiting)
    for (let made = 0; made < waiting; made += 500) await store.preregisterObjects(TP, 500)
    await store.flush()
    await store.compact()
    await scene.collect(0)
    const idle = await scene.collect(0)
    await store.deleteCheckpoint('first')
    const due = await scene.collect(100)
    await store.deleteCheckpoint('second')
    await scene.reopen()
    await scene.collect(waiting)
    return [idle, due]
  }
  const [few, many] = [await measure(500), await measure(5000)]
  assert.deepEqual([few[0], many[0]], [0, 0])
  assert.ok(many[1] <= 1.1 * few[1] + 2, `${few}; ${many}`)
})

test('what waits at a restart is collected later, with a mark or a damaged one', async () => {
  // The shard must stay large enough for a mark when a compaction drops the deleted rows.
  await using scene = await Scene.open(SMALL + 2000)
  for (const [round, isDamaged] of [false, true].entries()) {
    await scene.store.preregisterObjects(TP, 300)
    await scene.store.flush()
    await scene.collect(0)
    const key = await scene.markKey()
    const mark = decodeUnused((await scene.bucket.get(key)) ?? assert.fail(), key)
    assert.equal(mark.ids.length, 300)
    // Garbage that is not flushed stays, and the mark must not tell of it.
    await scene.store.setStartOffset(TP, 700 * (round + 1))
    await scene.collect(0)
    assert.deepEqual(await scene.bucket.get(key), encodeUnused(mark))
    if (isDamaged) await scene.bucket.put(key, Buffer.from('{}'))
    await scene.reopen(1)
    const dry = await scene.store.collectGarbage({ dryRun: true })
    assert.equal(dry.expiredPreregistrations, 300)
    const { objects } = await scene.store.collectGarbage()
    await scene.store.flush()
    await scene.collect(700 + 300 - objects)
    await scene.store.flush()
    await scene.reopen()
  }
})

test('the mark keeps its bytes', () => {
  const mark = { shard: TP.topicId, sequence: 7, ids: [[TP.topicId, TP.topicId] as const] }
  const id = `"${TP.topicId}"`
  const fields = `"shard":${id},"sequence":7,"ids":[[${id},${id}]],"checksum":"50c1c4d7c3680eaf"`
  const bytes = Buffer.from(`{"format":"waymark-unused","version":1,${fields}}\n`)
  assert.equal(Buffer.from(encodeUnused(mark)).toString(), bytes.toString())
  assert.deepEqual(decodeUnused(bytes, 'file'), mark)
})
