/**
 * Goal: whatever a partition's trail has learned or guesses, a lookup in tables gives the right
 * extent or none, and gives it whenever one look at each table can.
 * Method: random histories of appends, truncations, replacements, removed logs that begin again,
 * flushes and compactions, beside a sorted array of the live extents. The places live through all
 * of it, while the cache evicts and the tables change the form of their memory.
 * @slow
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareBytes } from '../../../src/codec/bytes.ts'
import { hasPrefix, KeyBuilder, keyNumber } from '../../../src/codec/keys.ts'
import type { LocatedExtent } from '../../../src/codec/located-extent.ts'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { FRAME_BYTES } from '../../../src/shared/tables/frames.ts'
import { TableSearch } from '../../../src/shared/view/table-search.ts'
import { Random } from '../../support/random.ts'
import { LAYOUTS } from '../../support/rows/tables.ts'
import { compareVersions, type Version } from '../../support/rows/versions.ts'
import { seeds } from '../../support/seeds.ts'
import {
  type CachedTable,
  CachedTables,
  deleteRow,
  extentRow,
  findBatch,
  findOne,
  type Query,
  tpOf,
  watchLoads,
} from './cached-tables.ts'

const keys = new KeyBuilder()
const isSameKey = (a: Version, b: Version | undefined): boolean =>
  b !== undefined && compareBytes(a.key, b.key) === 0

interface Log {
  readonly place: ExtentsPlace
  readonly placeOnWorker: ExtentsPlace
  readonly rowsAtOnce: number
  readonly firstOffset: number
  extents: LocatedExtent[]
  nextOffset: number
  /** Where a consumer reads on. */
  position: number
}

class History {
  readonly shard: CachedTables
  readonly logs: Log[]
  readonly #random: Random
  readonly #blockBytes: number
  /** Newest first. */
  #level0: CachedTable[] = []
  readonly #levels: CachedTable[][] = [[], []]
  #rows: Version[] = []
  #sequence = 0
  /** The state before the last flush, as a snapshot has it, while no compaction drops versions. */
  snapshot: { sequence: number; extents: LocatedExtent[][] } | undefined

  constructor(random: Random, frames: number) {
    this.#random = random
    this.#blockBytes = [200, 500, 1500, 8192][random.below(4)]
    this.shard = new CachedTables(frames)
    const differsAt = random.below(16)
    this.logs = Array.from({ length: 5 }, (_, i) => {
      const tp = tpOf(random.below(2), [0, 1, 2, 256, 70_000][i], differsAt)
      const nextOffset = [0, 0, 2 ** 32 - 3000, 2 ** 52][random.below(4)]
      const [place, placeOnWorker] = [new ExtentsPlace(tp), new ExtentsPlace(tp)]
      return {
        place,
        placeOnWorker,
        rowsAtOnce: [3, 12, 50][random.below(3)],
        extents: [],
        firstOffset: nextOffset,
        nextOffset,
        position: 0,
      }
    })
  }

  get tables(): CachedTable[] {
    return [...this.#level0, ...this.#levels.flat()]
  }

  /** Some writes, their flush, and maybe a compaction. */
  step(): void {
    const random = this.#random
    const before = { sequence: this.#sequence, extents: this.logs.map(log => [...log.extents]) }
    for (let left = 1 + random.below(8); left > 0; left--) {
      const log = this.logs[random.below(this.logs.length)]
      const kind = log.extents.length === 0 ? 9 : random.below(10)
      if (kind < 2) this.#remove(log, 0, 1 + random.below(log.extents.length))
      else if (kind < 4) this.#replace(log)
      else if (kind === 4) this.#beginAgain(log)
      else this.#append(log)
    }
    this.snapshot = random.below(3) === 0 ? before : undefined
    const rows = this.#merged([this.#rows])
    this.#rows = []
    this.#level0.unshift(this.#newTable(rows, 0))
    if (random.below(3) === 0) this.#compact(random.below(3) === 0)
    this.shard.install(this.tables)
  }

  /** A shard has a mix of all layouts. */
  #newTable(rows: readonly Version[], level: number): CachedTable {
    const layout = LAYOUTS[this.#random.below(LAYOUTS.length)]
    return this.shard.newTable(rows, level, this.#blockBytes, layout)
  }

  #put(log: Log, baseOffset: number, lastOffset: number): LocatedExtent {
    const { row, extent } = extentRow(log.place.tp, baseOffset, lastOffset, ++this.#sequence)
    this.#rows.push(row)
    return extent
  }

  #append(log: Log): void {
    const random = this.#random
    for (let left = 1 + random.below(log.rowsAtOnce); left > 0; left--) {
      const base = log.nextOffset
      log.nextOffset += 1 + random.below(2 ** random.below(12))
      log.extents.push(this.#put(log, base, log.nextOffset - 1))
    }
    // Rows of other types share blocks with the first and the last extents.
    const { tp } = log.place
    for (const key of [keys.partition(tp), keys.term(tp, log.nextOffset)]) {
      const row = { key: key.slice(), sequence: ++this.#sequence, isDelete: false, value: tp }
      if (random.below(2) === 0) this.#rows.push(row)
    }
  }

  #remove(log: Log, from: number, count: number, kept: readonly number[] = []): void {
    for (const { baseOffset } of log.extents.splice(from, count)) {
      if (!kept.includes(baseOffset))
        this.#rows.push(deleteRow(log.place.tp, baseOffset, ++this.#sequence))
    }
  }

  /** The topic is removed, and its id is used again. */
  #beginAgain(log: Log): void {
    this.#remove(log, 0, log.extents.length)
    log.nextOffset = log.firstOffset
    this.#append(log)
  }

  /** Cuts the offsets of some extents anew. */
  #replace(log: Log): void {
    const random = this.#random
    const from = random.below(log.extents.length)
    const old = log.extents.slice(from, from + 1 + random.below(20))
    const [first, end] = [old[0].baseOffset, old[old.length - 1].lastOffset + 1]
    const cuts = Array.from({ length: random.below(4) }, () => first + random.below(end - first))
    const bases = [...new Set([first, ...cuts])].sort((a, b) => a - b)
    this.#remove(log, from, old.length, bases)
    log.extents.splice(
      from,
      0,
      ...bases.map((base, i) => this.#put(log, base, (bases[i + 1] ?? end) - 1)),
    )
  }

  /** With a snapshot all versions stay, else the newest ones. */
  #merged(parts: readonly (readonly Version[])[]): Version[] {
    const rows = parts.flat().sort(compareVersions)
    return this.snapshot ? rows : rows.filter((row, i) => !isSameKey(row, rows[i - 1]))
  }

  #compact(isFull: boolean): void {
    const level = isFull ? 2 : 1
    const inputs = [...this.#level0, ...this.#levels.slice(0, level).flat()]
    let rows = this.#merged(inputs.map(({ versions }) => versions))
    if (isFull && !this.snapshot) rows = rows.filter(row => !row.isDelete)
    for (const table of inputs) this.shard.setForm(table, 'none')
    this.#level0 = []
    this.#levels.fill([], 0, level)
    const made: CachedTable[] = []
    while (rows.length > 0) {
      let count = 1 + this.#random.below(150)
      while (count < rows.length && isSameKey(rows[count - 1], rows[count])) count++
      made.push(this.#newTable(rows.splice(0, count), level))
    }
    this.#levels[level - 1] = made
  }

  /** Near a bound of an extent, anywhere, or where a consumer reads on. */
  offsetIn(log: Log): number {
    const random = this.#random
    const kind = random.below(4)
    if (kind === 0) return log.position
    if (kind === 1 || log.extents.length === 0)
      return Math.max(0, log.nextOffset + 5 - random.below(2 ** random.below(17)))
    const { baseOffset, lastOffset } = log.extents[random.below(log.extents.length)]
    return [baseOffset, lastOffset, baseOffset + random.below(lastOffset - baseOffset + 1)][
      random.below(3)
    ]
  }

  /**
   * Whether the extent has one version, and no table has a delete at or behind it. The row that a
   * search meets in each newer table must have one version too, or it leaves the lookup to a scan.
   */
  isPlain({ place }: Log, { baseOffset }: LocatedExtent): boolean {
    const prefix = keys.extentPrefix(place.tp)
    const rows = this.tables.flatMap(({ versions }) =>
      versions.filter(({ key }) => hasPrefix(key, prefix) && keyNumber(key) >= baseOffset),
    )
    const met = this.tables.map(({ versions }) =>
      versions
        .filter(({ key }) => hasPrefix(key, prefix) && keyNumber(key) <= baseOffset)
        .slice(-2),
    )
    const holder = met.findIndex(last => last.some(({ key }) => keyNumber(key) === baseOffset))
    return (
      !met.slice(0, holder).some(([one, next]) => isSameKey(one, next)) &&
      !rows.some(row => row.isDelete) &&
      rows.filter(({ key }) => keyNumber(key) === baseOffset).length === 1
    )
  }
}

function holderOf(extents: readonly LocatedExtent[], offset: number): LocatedExtent | undefined {
  return extents.find(({ baseOffset, lastOffset }) => baseOffset <= offset && offset <= lastOffset)
}

/** Two shards with a cache each, as on two workers. @returns the share of extents found here */
function play(
  seed: number,
  frames: number,
  prepare?: (history: History, random: Random) => void,
): number {
  const random = new Random(seed)
  const histories = [new History(random, frames), new History(random, frames)]
  for (const history of histories) prepare?.(history, random)
  let [wanted, answered] = [0, 0]
  for (let step = 0; step < 12; step++) {
    for (const history of histories) history.step()
    for (let round = 0; round < 3; round++) {
      const queries: (Query & {
        history: History
        log: Log
        expected: LocatedExtent | undefined
      })[] = []
      for (const history of histories) {
        const { shard, tables, logs } = history
        const form = (['whole', 'whole', 'paged', 'none'] as const)[random.below(4)]
        if (tables.length > 0 && random.below(3) === 0)
          shard.setForm(tables[random.below(tables.length)], form)
        if (random.below(2) === 0) shard.warm()
        const snapshot = round === 1 ? history.snapshot : undefined
        shard.sequence = snapshot?.sequence ?? Number.MAX_SAFE_INTEGER
        for (let left = 1 + random.below(32); left > 0; left--) {
          const at = random.below(logs.length)
          const log = logs[at]
          const offset = history.offsetIn(log)
          const extent = holderOf(snapshot?.extents[at] ?? log.extents, offset)
          log.position =
            extent === undefined ? (log.extents[0]?.baseOffset ?? 0) : extent.lastOffset + 1
          // As if a memtable had a delete of this extent, or of the one before.
          const deletedAt =
            extent && random.below(8) === 0 ? extent.baseOffset - random.below(2) : -1
          const expected = extent?.baseOffset === deletedAt ? undefined : extent
          queries.splice(random.below(queries.length + 1), 0, {
            shard,
            place: log.place,
            offset,
            deletedAt,
            history,
            log,
            expected,
          })
        }
      }
      const here = random.below(2) === 0 ? findBatch(queries) : queries.map(findOne)
      for (const [
        i,
        { shard, offset, deletedAt = -1, history, log, expected },
      ] of queries.entries()) {
        const where = `seed ${seed}, step ${step}, round ${round}, offset ${offset}`
        if (here[i] !== undefined) assert.deepEqual(here[i], expected, where)
        if (here[i] !== undefined) answered++
        if (expected !== undefined) wanted++
        shard.cache.beginRequest()
        const place = i % 2 === 0 ? log.placeOnWorker : new ExtentsPlace(log.place.tp)
        const found = new TableSearch(
          shard.tablesOnWorker,
          place,
          offset,
          shard.sequence,
          deletedAt,
        ).find()
        const isDue =
          found === undefined &&
          round !== 1 &&
          expected !== undefined &&
          history.isPlain(log, expected)
        if (found !== undefined || isDue)
          assert.deepEqual(found, expected, `${where}, on the worker`)
      }
    }
  }
  return answered / wanted
}

const SEEDS: number = Number(process.env.WAYMARK_PROPERTY_RUNS ?? 6)
const FAILED_BEFORE = [14165457]

function playAll(frames: number, prepare?: Parameters<typeof play>[2]): number {
  let shares = 0
  for (const seed of seeds(SEEDS)) shares += play(seed * 7919 + frames, frames, prepare)
  for (const seed of FAILED_BEFORE) play(seed * 7919 + frames, frames, prepare)
  return shares / SEEDS
}

test('lookups agree with the live extents, when the cache has room for all blocks', () => {
  const share = playAll(700)
  assert.ok(share > 0.5, `${share} of the extents were found here`)
})

test('lookups agree with the live extents, while the worker evicts between any two steps', t => {
  const { store } = Atomics
  let wrongFrames = 0
  let beforeStore: (() => void) | undefined
  t.after(() => Object.assign(Atomics, { store }))
  Object.assign(Atomics, {
    store: (words: Int32Array, at: number, value: number) => {
      const work = beforeStore
      beforeStore = undefined
      work?.()
      return store(words, at, value)
    },
  })
  const share = playAll(24, ({ shard }, random) => {
    const { cache } = shard.blocks
    const hold = cache.hold.bind(cache)
    const readAny = (): void => {
      const { all } = shard.tablesOnWorker
      const table = all[random.below(all.length)]
      shard.cache.beginRequest()
      if (table.memory) table.block(table.memory, random.below(table.memory.blockCount))
    }
    cache.hold = (nth, memory, block) => {
      const evict = (): void => {
        shard.cache.forget(memory)
        for (let left = 12; left > 0; left--) readAny()
      }
      // Before the reader looks at the slot, before it holds the frame, and after that.
      const when = random.below(24)
      if (when === 0) evict()
      if (when === 1 || when === 2) beforeStore = evict
      const frame = hold(nth, memory, block)
      beforeStore = undefined
      if (frame >= 0 && !cache.frames.has(frame, memory, block)) wrongFrames++
      if (when === 3) evict()
      readAny()
      return frame
    }
  })
  assert.equal(wrongFrames, 0)
  assert.ok(share > 0.1, `${share} of the extents were found here`)
})

test('nothing depends on a frame that is not held: a weakly ordered processor may show anything there', () => {
  const share = playAll(200, ({ shard }, random) => {
    const { cache } = shard.blocks
    const { frames } = cache
    // By hold: the frame that Atomics have confirmed.
    const held: number[] = []
    const [hold, end] = [cache.hold.bind(cache), cache.end.bind(cache)]
    const [shapeOf, lengthOf] = [frames.shapeOf.bind(frames), frames.lengthOf.bind(frames)]
    cache.hold = (nth, ...block) => {
      held[nth] = hold(nth, ...block)
      return held[nth]
    }
    cache.end = () => {
      held.length = 0
      end()
    }
    frames.shapeOf = frame =>
      held.includes(frame) ? shapeOf(frame) : random.below(2 ** (6 + random.below(10)))
    frames.lengthOf = frame => (held.includes(frame) ? lengthOf(frame) : random.below(FRAME_BYTES))
    const stride = frames.startOf(1) - frames.startOf(0)
    watchLoads(shard, (address, value) => {
      const frame = Math.floor((address - frames.startOf(0)) / stride)
      return held.includes(frame) ? value : random.below(256)
    })
  })
  assert.ok(share > 0.4, `${share} of the extents were found here`)
})
