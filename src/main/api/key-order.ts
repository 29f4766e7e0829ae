/**
 * Sorts the keys of a batch: a radix sort by the first byte in which keys differ, and an insertion
 * sort for small groups. Both are stable, and move only the indexes of the keys. The keys are read
 * where the batch has them, in one buffer: there they can be compared four bytes at a time.
 */

const INSERTION_KEYS_MAX = 12
/** In the place of an index: a later key is equal to this one. */
const REPEATED = -1
/** Bucket 0 has the keys that have ended, bucket b + 1 those with the byte b. */
const bucketPlaces = new Int32Array(257)
const NO_BYTES: DataView = new DataView(new ArrayBuffer(0))

export class EncodedKeys {
  readonly #starts: number[]
  readonly #lengths: number[]
  #bytes = NO_BYTES

  constructor(count: number) {
    this.#starts = new Array(count)
    this.#lengths = new Array(count)
  }

  /** Notes where the key with an index is. */
  set(index: number, start: number, length: number): void {
    this.#starts[index] = start
    this.#lengths[index] = length
  }

  /**
   * The indexes of the keys in ascending order; of equal keys only the last index. Undefined when
   * the keys ascend as they are.
   */
  orderIn(bytes: DataView): number[] | undefined {
    this.#bytes = bytes
    const { length } = this.#starts
    let ascending = 1
    while (ascending < length && this.#compare(ascending - 1, ascending, 0) < 0) ascending++
    if (ascending >= length) return undefined
    const order = this.#starts.map((_, i) => i)
    const spare = order.slice()
    // Three numbers for each unsorted group: from, to, and the bytes that its keys have in common.
    const groups = [0, length, 0]
    while (groups.length > 0) {
      const known = groups.pop() as number
      const to = groups.pop() as number
      const from = groups.pop() as number
      const shared = this.#sharedByAll(order, from, to, known)
      if (to - from <= INSERTION_KEYS_MAX) this.#sortByInsertion(order, from, to, shared)
      else this.#split(order, spare, from, to, shared, groups)
    }
    return order.includes(REPEATED) ? order.filter(i => i !== REPEATED) : order
  }

  /** Sorts a group by the byte at `at`, and adds the buckets with several keys to `groups`. */
  #split(
    order: number[],
    spare: number[],
    from: number,
    to: number,
    at: number,
    groups: number[],
  ): void {
    bucketPlaces.fill(0)
    for (let i = from; i < to; i++) {
      spare[i] = order[i]
      bucketPlaces[this.#bucketOf(order[i], at)]++
    }
    for (let bucket = 0, place = from; place < to; bucket++) {
      const count = bucketPlaces[bucket]
      if (count > 1 && bucket > 0) groups.push(place, place + count, at + 1)
      bucketPlaces[bucket] = place
      place += count
    }
    for (let i = from; i < to; i++) order[bucketPlaces[this.#bucketOf(spare[i], at)]++] = spare[i]
    // The keys that have ended are equal.
    for (let i = from; i < bucketPlaces[0] - 1; i++) order[i] = REPEATED
  }

  #bucketOf(key: number, at: number): number {
    return at < this.#lengths[key] ? this.#bytes.getUint8(this.#starts[key] + at) + 1 : 0
  }

  #sortByInsertion(order: number[], from: number, to: number, known: number): void {
    for (let i = from + 1; i < to; i++) {
      const index = order[i]
      let place = i
      for (; place > from; place--) {
        const before = order[place - 1]
        const difference = before === REPEATED ? 1 : this.#compare(before, index, known)
        if (difference === 0) order[place - 1] = REPEATED
        if (difference <= 0) break
        order[place] = before
      }
      order[place] = index
    }
  }

  /** Order of two keys whose first `known` bytes are equal: negative, 0 or positive. */
  #compare(a: number, b: number, known: number): number {
    const shared = this.#shared(a, b, known, Math.min(this.#lengths[a], this.#lengths[b]))
    return this.#bucketOf(a, shared) - this.#bucketOf(b, shared)
  }

  /** The length of the beginning that all keys of a group share, which is at least `known`. */
  #sharedByAll(order: readonly number[], from: number, to: number, known: number): number {
    const first = order[from]
    let shared = this.#lengths[first]
    for (let i = from + 1; i < to && shared > known; i++) {
      shared = this.#shared(first, order[i], known, Math.min(shared, this.#lengths[order[i]]))
    }
    return shared
  }

  /** How many bytes two keys share at their beginning: at least `known`, at most `end`. */
  #shared(a: number, b: number, known: number, end: number): number {
    const bytes = this.#bytes
    const x = this.#starts[a]
    const y = this.#starts[b]
    let at = known
    for (; at + 4 <= end; at += 4) {
      const difference = bytes.getInt32(x + at) ^ bytes.getInt32(y + at)
      if (difference !== 0) return at + (Math.clz32(difference) >>> 3)
    }
    while (at < end && bytes.getUint8(x + at) === bytes.getUint8(y + at)) at++
    return at
  }
}
