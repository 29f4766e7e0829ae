/** Frames of the block cache, first in, first out; any can leave. Its links are a ring. */
export class FrameQueue {
  readonly #next: Int32Array
  readonly #previous: Int32Array
  readonly #end: number
  length = 0

  /** @param capacity frames are numbered from 0 to capacity - 1 */
  constructor(capacity: number) {
    this.#end = capacity
    this.#next = new Int32Array(capacity + 1).fill(capacity)
    this.#previous = new Int32Array(capacity + 1).fill(capacity)
  }

  push(frame: number): void {
    const last = this.#previous[this.#end]
    this.#next[last] = frame
    this.#previous[frame] = last
    this.#next[frame] = this.#end
    this.#previous[this.#end] = frame
    this.length++
  }

  /** -1 when it is empty. */
  shift(): number {
    if (this.length === 0) return -1
    const frame = this.#next[this.#end]
    this.remove(frame)
    return frame
  }

  remove(frame: number): void {
    this.#next[this.#previous[frame]] = this.#next[frame]
    this.#previous[this.#next[frame]] = this.#previous[frame]
    this.length--
  }
}
