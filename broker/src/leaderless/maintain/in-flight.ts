import { Condition } from '../collections.ts'

/** Bounds the memory of the tasks that one loop starts in the background. */
export class InFlight {
  bytesMax: number
  readonly #ended = new Condition()
  #count = 0
  #sizeBytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** Resolves when so many bytes fit beside the tasks, or when no task is left. */
  async roomFor(sizeBytes: number): Promise<void> {
    while (this.#count > 0 && this.#sizeBytes + sizeBytes > this.bytesMax) {
      await this.#ended.wait()
    }
  }

  /** @param task must not reject */
  add(sizeBytes: number, task: Promise<unknown>): void {
    this.#count++
    this.#sizeBytes += sizeBytes
    void task.then(() => {
      this.#count--
      this.#sizeBytes -= sizeBytes
      this.#ended.notify()
    })
  }

  drained(): Promise<void> {
    return this.roomFor(Number.POSITIVE_INFINITY)
  }
}
