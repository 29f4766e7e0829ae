/**
 * Counts the signs of a bucket's load while its requests are still under way. An I/O thread reports
 * its requests only when their task has ended, which is too late for those who must give way.
 *
 * All threads of a store share the memory. Each word only grows, and wraps around at 2^32. No word
 * leads to another, so their order in memory does not matter.
 */

const [THROTTLED, WORDS] = [0, 1]

export class BucketSigns {
  readonly words: Int32Array

  /** @param words those of another thread's instance */
  constructor(words: Int32Array = new Int32Array(new SharedArrayBuffer(4 * WORDS))) {
    this.words = words
  }

  /** Requests that the bucket has answered with a demand for fewer of them. */
  get throttledRequests(): number {
    return Atomics.load(this.words, THROTTLED) >>> 0
  }

  noteThrottled(): void {
    Atomics.add(this.words, THROTTLED, 1)
  }
}
