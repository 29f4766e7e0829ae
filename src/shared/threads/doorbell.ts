/**
 * A word on which one thread sleeps until another one rings. Ringing adds 1 (modulo 2^32) and wakes
 * the sleeper. The sleeper reads the count *before* it looks for work, and sleeps only while the
 * count is still the same: a ring between looking and sleeping is never lost.
 *
 * Memory order: the stores before a ring come before the sleeper's look, by Atomics.add and
 * Atomics.load of the count.
 *
 * A second word holds the time for which the sleeper has worked, for the metrics.
 *
 * All doorbells of a Metastore are in one SharedArrayBuffer: main's, then those of the workers.
 */
export class Doorbell {
  readonly #word: Int32Array
  readonly #busyMs: Uint32Array

  private constructor(memory: SharedArrayBuffer, number: number) {
    this.#word = new Int32Array(memory, number * LINE_BYTES, 1)
    this.#busyMs = new Uint32Array(memory, number * LINE_BYTES + BUSY_AT, 1)
  }

  /** The memory of the doorbells of main and of so many workers. */
  static memoryFor(workers: number): SharedArrayBuffer {
    return new SharedArrayBuffer((1 + workers) * LINE_BYTES)
  }

  static ofMain(memory: SharedArrayBuffer): Doorbell {
    return new Doorbell(memory, 0)
  }

  static ofWorker(memory: SharedArrayBuffer, worker: number): Doorbell {
    return new Doorbell(memory, 1 + worker)
  }

  /** Any thread. */
  ring(): void {
    Atomics.add(this.#word, 0, 1)
    Atomics.notify(this.#word, 0)
  }

  /** The count to pass to a wait. */
  count(): number {
    return Atomics.load(this.#word, 0)
  }

  /** Blocks the calling thread until the count is not `seen` any more. Never on the main thread. */
  wait(seen: number, timeoutMs: number = Number.POSITIVE_INFINITY): void {
    Atomics.wait(this.#word, 0, seen, timeoutMs)
  }

  /**
   * Resolves once the count is not `seen` any more; undefined when it already is not. Does not keep
   * the process alive.
   */
  waitAsync(seen: number): Promise<unknown> | undefined {
    const result = Atomics.waitAsync(this.#word, 0, seen)
    return result.async ? result.value : undefined
  }

  /** The sleeper says for how long it has worked since it started. */
  setBusyMs(totalMs: number): void {
    Atomics.store(this.#busyMs, 0, totalMs)
  }

  /** Any thread. Whole milliseconds, modulo 2^32. */
  busyMs(): number {
    return Atomics.load(this.#busyMs, 0)
  }
}

/** A cache line, and the next one, which processors fetch with it: doorbells share none. */
const LINE_BYTES = 128
/** In the second cache line, which threads that ring do not write. */
const BUSY_AT = 64
