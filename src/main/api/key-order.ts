/**
 * Sorts the keys of a batch: a radix sort by the first byte in which keys differ, and an insertion
 * sort for small groups. Both are stable, and move only the indexes of the keys.
 */

const INSERTION_KEYS_MAX = 12
/** In the place of an index: a later key is equal to this one. */
const REPEATED = -1
/** Bucket 0 has the keys that have ended, bucket b + 1 those with the byte b. */
const bucketPlaces = new Int32Array(257)

/** The indexes of the keys in ascending order; of equal keys only the last index. */
export function orderOf(keys: readonly Uint8Array[]): number[] {
  const order = keys.map((_, i) => i)
  const spare = order.slice()
  // Three numbers for each unsorted group: from, to, and the bytes that its keys have in common.
  const groups = [0, keys.length, 0]
  while (groups.length > 0) {
    const known = groups.pop() as number
    const to = groups.pop() as number
    const from = groups.pop() as number
    if (to - from <= INSERTION_KEYS_MAX) sortByInsertion(keys, order, from, to, known)
    else split(keys, order, spare, from, to, sharedByAll(keys, order, from, to, known), groups)
  }
  return order.includes(REPEATED) ? order.filter(i => i !== REPEATED) : order
}

/** Sorts a group by the byte at `at`, and adds the buckets with several keys to `groups`. */
function split(
  keys: readonly Uint8Array[],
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
    bucketPlaces[bucketOf(keys[order[i]], at)]++
  }
  for (let bucket = 0, place = from; place < to; bucket++) {
    const count = bucketPlaces[bucket]
    if (count > 1 && bucket > 0) groups.push(place, place + count, at + 1)
    bucketPlaces[bucket] = place
    place += count
  }
  for (let i = from; i < to; i++) order[bucketPlaces[bucketOf(keys[spare[i]], at)]++] = spare[i]
  // The keys that have ended are equal.
  for (let i = from; i < bucketPlaces[0] - 1; i++) order[i] = REPEATED
}

function bucketOf(key: Uint8Array, at: number): number {
  return at < key.length ? key[at] + 1 : 0
}

function sortByInsertion(
  keys: readonly Uint8Array[],
  order: number[],
  from: number,
  to: number,
  known: number,
): void {
  for (let i = from + 1; i < to; i++) {
    const index = order[i]
    let place = i
    for (; place > from; place--) {
      const before = order[place - 1]
      const difference = before === REPEATED ? 1 : compareFrom(keys[before], keys[index], known)
      if (difference === 0) order[place - 1] = REPEATED
      if (difference <= 0) break
      order[place] = before
    }
    order[place] = index
  }
}

function compareFrom(a: Uint8Array, b: Uint8Array, start: number): number {
  const length = Math.min(a.length, b.length)
  for (let i = start; i < length; i++) if (a[i] !== b[i]) return a[i] - b[i]
  return a.length - b.length
}

/** The length of the beginning that all keys of a group share, which is at least `known`. */
function sharedByAll(
  keys: readonly Uint8Array[],
  order: readonly number[],
  from: number,
  to: number,
  known: number,
): number {
  const first = keys[order[from]]
  let shared = first.length
  for (let i = from + 1; i < to && shared > known; i++) {
    const key = keys[order[i]]
    const end = Math.min(shared, key.length)
    shared = known
    while (shared < end && key[shared] === first[shared]) shared++
  }
  return shared
}
