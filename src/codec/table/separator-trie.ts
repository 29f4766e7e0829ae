/**
 * A trie over the separators of an index, for a thread that searches it often. A binary search
 * compares the long beginnings that keys share again and again; the trie compares each byte once.
 *
 * A node stands for neighbouring separators. It skips the bytes that all of them share, and has an
 * entry for each value of their next four bytes. An entry with several separators leads to a node.
 *
 *   node   { bytes shared, entries, where its first separator begins in the keys }, the words of
 *          its entries, then the entries, and at last the number of the separator after its own
 *   entry  { number of its first separator, its node or 0 }
 *
 * Words are big-endian, with zeros behind a key's end, and have their top bit flipped so that they
 * compare as signed numbers.
 */
import { sharedLength, wordAt } from '../bytes.ts'

const NODE = { shared: 0, count: 1, key: 2, words: 3 } as const
const TOP_BIT = 1 << 31

export class SeparatorTrie {
  readonly #keys: DataView
  readonly #keyOffsets: Uint32Array
  readonly #nodes: Int32Array

  /** Borrows both. @param keyOffsets of at least one separator, and at last where the keys end */
  constructor(keys: Uint8Array, keyOffsets: Uint32Array) {
    this.#keys = new DataView(keys.buffer, keys.byteOffset, keys.length)
    this.#keyOffsets = keyOffsets
    this.#nodes = Int32Array.from(nodesOf(keys, keyOffsets))
  }

  /**
   * How many separators are before a key.
   * @param view has the same bytes as `key`
   */
  countBefore(key: Uint8Array, view: DataView): number {
    const nodes = this.#nodes
    const keys = this.#keys
    const { length } = key
    for (let node = 0, known = 0; ; ) {
      const shared = nodes[node + NODE.shared]
      const count = nodes[node + NODE.count]
      const words = node + NODE.words
      const entries = words + count
      const start = nodes[node + NODE.key]
      const same = sharedLength(keys, start, view, Math.min(shared, length), known)
      if (same < shared) {
        const isBeforeAll = same === length || key[same] < keys.getUint8(start + same)
        return nodes[isBeforeAll ? entries : entries + 2 * count]
      }
      const word = (shared + 4 <= length ? view.getInt32(shared) : wordAt(key, shared)) ^ TOP_BIT
      // No branch depends on a word: the processor would guess half of them wrong.
      let at = words
      for (let left = count; left > 1; left -= left >> 1) {
        at += (left >> 1) & -Number(nodes[at + (left >> 1)] <= word)
      }
      const entry = entries + 2 * (at - words)
      if (nodes[at] !== word) return nodes[nodes[at] < word ? entry + 2 : entry]
      node = nodes[entry + 1]
      known = shared
      if (node === 0) return this.#bisect(nodes[entry], nodes[entry + 2], key, view, known)
    }
  }

  /** As countBefore(), among the separators [from, to), which share `known` bytes with the key. */
  #bisect(from: number, to: number, key: Uint8Array, view: DataView, known: number): number {
    let low = from
    let high = to
    while (low < high) {
      const middle = (low + high) >>> 1
      const start = this.#keyOffsets[middle]
      const length = this.#keyOffsets[middle + 1] - start
      const shortest = Math.min(length, key.length)
      const same = sharedLength(this.#keys, start, view, shortest, known)
      const isBefore =
        same === shortest ? length < key.length : this.#keys.getUint8(start + same) < key[same]
      if (isBefore) low = middle + 1
      else high = middle
    }
    return low
  }
}

function nodesOf(keys: Uint8Array, offsets: Uint32Array): number[] {
  const separator = (i: number): Uint8Array => keys.subarray(offsets[i], offsets[i + 1])
  const nodes: number[] = []
  // `link` is the word of the parent's entry that will name the node.
  const pending = [{ from: 0, to: offsets.length - 1, link: -1, known: -1 }]
  for (const { from, to, link, known } of pending) {
    const [first, last] = [separator(from), separator(to - 1)]
    let shared = Math.max(0, known)
    while (shared < first.length && first[shared] === last[shared]) shared++
    // A node would not tell equal separators apart, nor one that ends where others have zeros.
    if (shared === known) continue
    if (link >= 0) nodes[link] = nodes.length
    const words: number[] = []
    const starts: number[] = []
    for (let i = from; i < to; i++) {
      const word = wordAt(separator(i), shared) ^ TOP_BIT
      if (word === words.at(-1)) continue
      words.push(word)
      starts.push(i)
    }
    nodes.push(shared, words.length, offsets[from])
    for (const word of words) nodes.push(word)
    for (const [i, start] of starts.entries()) {
      const end = starts[i + 1] ?? to
      nodes.push(start, 0)
      if (end - start > 1)
        pending.push({ from: start, to: end, link: nodes.length - 1, known: shared })
    }
    nodes.push(to)
  }
  return nodes
}
