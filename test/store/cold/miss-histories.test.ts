/**
 * Goal: lookups that wait for their blocks on the calling thread answer as the worker does. They
 * see all earlier writes and no later one, whatever happens to caches and files meanwhile.
 * Method: two stores get the same random bursts of calls, none of which waits for another. One has
 * `readPath: 'worker'`. The other has a tiny cache, and its local files are damaged and removed.
 * @slow
 * @release
 */

import assert from 'node:assert/strict'
import { open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import {
  type AttachedMetastore,
  ExtentColumns,
  Metastore,
  MetastoreError,
  type MetastoreOptions,
  type TopicPartition,
} from '../../../src/index.ts'
import { LoadRing } from '../../../src/shared/tables/load-ring.ts'
import { Dice } from '../../support/dice.ts'
import { eagerLoaders } from '../../support/eager-loaders.ts'
import { directoryInMemory } from '../../support/temporary-directory.ts'

const TOPICS = ['0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11', '5d7f3b52-8c1e-4c3a-9b0d-6a1f2e4c7d90']
const TPS = TOPICS.flatMap(topicId => [0, 1, 2].map(partition => ({ topicId, partition })))
const BURSTS = 60
const KIB = 1024

/** One store, with unused object ids for each partition. */
interface Side {
  readonly store: Metastore | AttachedMetastore
  readonly ids: string[][]
}
type Call = (side: Side) => Promise<unknown>

/** Makes random calls. Each extent has its own position, which stands for its object. */
class History {
  readonly #dice: Dice
  readonly #ends = TPS.map(() => 0)
  #position = 0

  constructor(dice: Dice) {
    this.#dice = dice
  }

  append(at: number, count: number): Call {
    const from = this.#ends[at]
    this.#ends[at] += count
    const extents = Array.from({ length: count }, (_, i) => this.#extent(at, from + i, from + i))
    const terms = [{ topicPartition: TPS[at], terms: [{ term: 1, startOffset: from }] }]
    return async ({ store, ids }) => {
      const objects = extents.map(extent => objectOf(ids[at], extent))
      await store.addObjects({ objects, terms })
    }
  }

  removeTopic(topicId: string): Call {
    for (const [at, tp] of TPS.entries()) if (tp.topicId === topicId) this.#ends[at] = 0
    return async ({ store }) => void (await store.removeTopics([topicId]))
  }

  /** Most calls of a burst are about one partition and offset, so that their order matters. */
  burst(): Call[] {
    const dice = this.#dice
    const hot = dice.below(TPS.length)
    const near = dice.pick([dice.below(this.#ends[hot] + 1), this.#ends[hot]])
    const query = (): [number, number] => {
      if (dice.below(2) === 0) return [hot, near + dice.below(4)]
      const at = dice.below(TPS.length)
      return [at, dice.below(this.#ends[at] + 2)]
    }
    return Array.from({ length: 1 + dice.below(12) }, () =>
      dice.below(3) === 0 ? this.#write(hot, near) : this.#read(query),
    )
  }

  #write(at: number, offset: number): Call {
    const dice = this.#dice
    const topicPartition = TPS[at]
    const kind = dice.below(8)
    if (kind < 4) return this.append(at, 1 + dice.below(3))
    if (kind < 6) {
      const value = Uint8Array.of(dice.below(256))
      return async ({ store }) => void (await store.records('x').put(topicPartition, 'key', value))
    }
    if (kind === 6 && offset < this.#ends[at] / 2) {
      return async ({ store }) => void (await store.setStartOffset(topicPartition, offset + 2))
    }
    const extent = this.#extent(at, offset, offset + 2)
    return async ({ store, ids }) => {
      const expectedEpochs = [{ topicPartition, epoch: 0 }]
      await store.replaceObjects({ objects: [objectOf(ids[at], extent)], expectedEpochs })
    }
  }

  #read(query: () => [number, number]): Call {
    const kind = this.#dice.below(5)
    const [at, offset] = query()
    if (kind === 0) return ({ store }) => store.records('x').get(TPS[at], 'key')
    if (kind < 3) return async ({ store }) => (await store.findByOffset(TPS[at], offset)).position
    const rows = Array.from({ length: 1 + this.#dice.below(6) }, query)
    const [partitions, offsets] = [rows.map(([at]) => TPS[at]), rows.map(([, offset]) => offset)]
    if (kind === 3) {
      const queries = partitions.map((topicPartition, i) => ({
        topicPartition,
        offset: offsets[i],
      }))
      return async ({ store }) =>
        (await store.findByOffsets(queries)).map(one => ('code' in one ? one.code : one.position))
    }
    return async ({ store }) => {
      const columns = new ExtentColumns(rows.length)
      await store.findByOffsetsInto(partitions, offsets, columns)
      return rows.map((_, row) => columns.errors.get(row)?.code ?? columns.positions[row])
    }
  }

  #extent(at: number, baseOffset: number, lastOffset: number) {
    const bytes = { position: this.#position++, sizeBytes: 1 }
    return { topicPartition: TPS[at], baseOffset, lastOffset, maxTimestamp: 1, ...bytes }
  }
}

function objectOf<E>(ids: string[], extent: E) {
  return { objectId: ids.pop() as string, footerPosition: 1e6, sizeBytes: 2e6, extents: [extent] }
}

async function sideOf(store: Side['store']): Promise<Side> {
  const idsOf = async (tp: TopicPartition): Promise<string[]> =>
    (await Promise.all([0, 1].map(() => store.preregisterObjects(tp, 600)))).flat()
  return { store, ids: await Promise.all(TPS.map(idsOf)) }
}

function codeOf(error: unknown): string {
  if (error instanceof MetastoreError) return error.code
  throw error
}

/** Flips a byte of a cached table, truncates it, or removes it. */
async function damageFile(dataDir: string, dice: Dice): Promise<void> {
  const names = (await readdir(dataDir, { recursive: true })).filter(one => one.endsWith('.sst'))
  const path = join(dataDir, names[dice.below(names.length)] ?? 'none')
  // A compaction may have removed it.
  const file = await open(path, 'r+').catch(() => undefined)
  if (file === undefined) return
  const at = dice.below((await file.stat()).size + 1)
  const kind = dice.below(3)
  await (kind === 0
    ? file.write(Uint8Array.of(0xa5), 0, 1, at)
    : file.truncate(kind === 1 ? at : 0))
  await file.close()
  if (kind === 2) await rm(path, { force: true })
}

eagerLoaders()

const CASES: [string, Partial<MetastoreOptions>, boolean][] = [
  ['no block cache', { blockCacheBytesMax: 0 }, false],
  ['four frames, attached', { blockCacheBytesMax: 52 * KIB }, true],
  ['four frames, paged', { blockCacheBytesMax: 52 * KIB, tableMemoryBytesMax: 16 * KIB }, false],
  ["four frames, readPath 'caller'", { blockCacheBytesMax: 52 * KIB, readPath: 'caller' }, false],
]

for (const [seed, [name, options, isAttached]] of CASES.entries()) {
  test(`lookups take effect in the order of their calls: ${name}`, async t => {
    const directory = await directoryInMemory()
    t.after(() => rm(directory, { recursive: true }))
    const openStore = (folder: string, own: Partial<MetastoreOptions>): Promise<Metastore> =>
      Metastore.open({
        ...{ dataDir: join(directory, folder), objectStore: `file:${directory}/${folder}-bucket` },
        ...{ shards: 2, durability: 'os', tailIntervalMs: null, ...own },
      })
    await using plain = await openStore('plain', { readPath: 'worker', workers: 1 })
    await using store = await openStore('tried', { ...options, workers: 2 })
    await using attached = isAttached ? await Metastore.attach(store.share()) : undefined
    const sides = [await sideOf(plain), await sideOf(attached ?? store)]
    const loads = t.mock.method(LoadRing.prototype, 'request')
    const dice = new Dice(seed + 1)
    const history = new History(dice)
    const run = async (calls: Call[], label: string): Promise<void> => {
      const [expected, found] = await Promise.all(
        sides.map(side => Promise.all(calls.map(call => call(side).catch(codeOf)))),
      )
      assert.deepEqual(found, expected, label)
    }
    const fill = (): Call[] => TPS.map((_, at) => history.append(at, 300))
    await run(fill(), 'the first appends')
    await store.flush()
    for (let burst = 0; burst < BURSTS; burst++) {
      const calls = history.burst()
      // It takes several steps, so no call of its burst follows it.
      if (burst === BURSTS / 2) calls.push(history.removeTopic(TOPICS[0]))
      await Promise.all([run(calls, `burst ${burst}`), burst % 10 === 9 && store.flush()])
      if (burst === BURSTS / 2) await run(fill(), 'the appends after the removal')
      if (burst % 25 === 24) await store.compact()
      if (burst % 8 === 7) await damageFile(join(directory, 'tried'), dice)
    }
    const count = loads.mock.callCount()
    assert.ok(options.readPath === 'caller' ? count === 0 : count > 20, `${count} loads`)
  })
}
