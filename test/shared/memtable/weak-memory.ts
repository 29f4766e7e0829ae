/**
 * A model of ARMv8 for one writer, and a reader that uses only plain loads.
 *
 * Writer: Atomics.store is a release, so all earlier stores are ordered before it. A plain store is
 * ordered behind a release only if an acquire lies between them, such as Atomics.load.
 *
 * Reader: each word may show any value that it has had since the reader got its snapshot, whatever
 * the other words show. One rule limits that: a load through an address sees the stores that are
 * ordered before the store of that address. A word keeps its value for the rest of a read, unless
 * that rule demands a newer one; interleavings.test.ts has words that change during a read.
 */
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { withWatchedWords } from './watched-words.ts'

export interface Store {
  readonly at: number
  readonly value: number
  /** Counts the writer's stores, from 1. */
  readonly time: number
  /** All stores up to this time are ordered before this one. */
  readonly orderedUpTo: number
}

const LOADS_MAX = 20_000
const DRAWN_RUNS = 300
const indexOf = (name: string | symbol) => (typeof name === 'string' ? Number(name) : Number.NaN)

/** Runs `write` on the object that `build` makes. @returns its stores to the memory's words */
export function storesOf<T>(memory: SharedArrayBuffer, build: () => T, write: (writer: T) => void) {
  const words = new Int32Array(memory)
  const stores: Store[] = []
  let [released, acquired] = [0, 0]
  const store = (at: number, value: number, isRelease: boolean) => {
    words[at] = value
    const time = stores.length + 1
    if (isRelease) released = time
    stores.push({ at, value: words[at], time, orderedUpTo: isRelease ? time : acquired })
    return true
  }
  const load = (_: unknown, at: number) => {
    acquired = released
    return words[at]
  }
  const handler = {
    get: (target: object, name: string | symbol) => Reflect.get(target, name),
    set: (_: object, name: string | symbol, value: number) => store(indexOf(name), value, false),
  }
  const writer = withWatchedWords(memory, handler, build)
  const real = { load: Atomics.load, store: Atomics.store, or: Atomics.or }
  // Any other call of Atomics throws, since a proxy is no typed array.
  Object.assign(Atomics, {
    load,
    store: (_: unknown, at: number, value: number) => store(at, value, true),
    or: (_: unknown, at: number, bits: number) => store(at, load(_, at) | bits, true),
  })
  try {
    write(writer)
  } finally {
    Object.assign(Atomics, real)
  }
  return stores
}

/** Shows a reader, in one run after another, all values that its loads may give. */
export class WeakMemory {
  readonly #memory: SharedArrayBuffer
  /** For each word that was written: its value at the snapshot, then its stores. */
  readonly #histories = new Map<number, Store[]>()
  readonly #objectAt: (address: number) => number
  /** For each load that had a choice: which of how many values it takes. */
  readonly #choices: { taken: number; count: number }[] = []
  #choice = 0
  #draw: ((count: number) => number) | undefined
  #loads = 0
  /** By word: the place in its history that this run has seen. */
  readonly #seen = new Map<number, number>()
  /** By object: up to which time this run sees all stores to it. */
  readonly #known = new Map<number, number>()

  /**
   * @param before the words at the reader's snapshot
   * @param objectAt names the allocation that an address lies in
   */
  constructor(
    memory: SharedArrayBuffer,
    before: Int32Array,
    stores: readonly Store[],
    objectAt: (address: number) => number,
  ) {
    this.#memory = memory
    this.#objectAt = objectAt
    for (const store of stores) {
      const { at } = store
      const history = this.#histories.get(at) ?? [
        { at, value: before[at], time: 0, orderedUpTo: 0 },
      ]
      // A store of the same value shows nothing new, and the earlier one promises less.
      if (history.at(-1)?.value !== store.value) history.push(store)
      this.#histories.set(at, history)
    }
  }

  /**
   * Calls `read` once for each way in which its loads can go.
   * @param draw with it, `read` is called DRAWN_RUNS times, and this chooses among so many values
   * @returns the number of calls
   */
  explore<T>(build: () => T, read: (reader: T) => void, draw?: (count: number) => number): number {
    const get = (words: Uint32Array | Int32Array, name: string | symbol) => {
      const value = this.#load(indexOf(name))
      if (value === undefined) return Reflect.get(words, name)
      return words instanceof Uint32Array ? value >>> 0 : value
    }
    const reader = withWatchedWords(this.#memory, { get }, build)
    this.#choices.length = 0
    this.#draw = draw
    for (let runs = 1; ; runs++) {
      this.#seen.clear()
      this.#known.clear()
      this.#choice = 0
      this.#loads = 0
      read(reader)
      if (draw ? runs === DRAWN_RUNS : !this.#nextChoices()) return runs
    }
  }

  /** For the rest of this run the reader has a later snapshot, and sees all stores. */
  catchUp(): void {
    for (const [at, history] of this.#histories) this.#seen.set(at, history.length - 1)
  }

  #nextChoices(): boolean {
    for (let last = this.#choices.pop(); last !== undefined; last = this.#choices.pop()) {
      if (++last.taken < last.count) return this.#choices.push(last) > 0
    }
    return false
  }

  #load(at: number): number | undefined {
    if (++this.#loads > LOADS_MAX) throw new Error('the read does not end')
    const history = this.#histories.get(at)
    if (history === undefined) return undefined
    const known = this.#known.get(this.#objectAt(at)) ?? 0
    const ordered = history.findLastIndex(({ time }) => time <= known)
    const seen = this.#seen.get(at) ?? -1
    const place = seen >= ordered ? seen : ordered + this.#choose(history.length - ordered)
    this.#seen.set(at, place)
    const { value, orderedUpTo } = history[place]
    // A delete has its flag in the same word as the address of its replacement.
    const target = this.#objectAt(value & 0x7fffffff)
    if (target >= 0) {
      this.#known.set(target, Math.max(this.#known.get(target) ?? 0, known, orderedUpTo))
    }
    return value
  }

  #choose(count: number): number {
    if (count === 1) return 0
    if (this.#draw) return this.#draw(count)
    this.#choices[this.#choice] ??= { taken: 0, count }
    return this.#choices[this.#choice++].taken
  }
}

/** Runs `write` on a memtable. @returns what a reader whose snapshot is from before may see */
export function besideWriter(memory: SharedArrayBuffer, write: (memtable: Memtable) => void) {
  const before = new Int32Array(memory).slice()
  const allocations: [from: number, to: number][] = []
  const stores = storesOf(
    memory,
    () => new Memtable(memory),
    memtable => {
      const { arena } = memtable
      const allocate = arena.allocate.bind(arena)
      arena.allocate = count => {
        const from = allocate(count)
        // One word is the jump at the end of the last node.
        if (count === 1) allocations[allocations.length - 1][1]++
        else allocations.push([from, from + count])
        return from
      }
      write(memtable)
    },
  )
  const objectAt = (at: number) => allocations.findIndex(([from, to]) => from <= at && at < to)
  return new WeakMemory(memory, before, stores, objectAt)
}
