/** A consumer with the limits and the timeout of Java's. It reads from the start. */
import { sleep } from '../../../src/shared/clock.ts'
import { type Fetched, fetchRequest, readFetched } from './frames.ts'
import { ClientSocket } from './sockets.ts'

const TIMEOUT_MS = 30_000
const BACKOFF_MS = 100

export class Consumer {
  /** The numbers of the batches that it has read, by partition. The index is the offset. */
  readonly numbers: Map<number, number[]>
  /** Offsets that were skipped or repeated. */
  readonly breaches: string[] = []
  readBytes = 0
  timeouts = 0
  readonly #topic: string
  #socket: ClientSocket | undefined
  #answer: (frame?: Buffer) => void = () => {}
  #progressAt = performance.now()
  #stallMs = 0
  #isStopped = false

  constructor(topic: string, partitions: readonly number[]) {
    this.#topic = topic
    this.numbers = new Map(partitions.map(partition => [partition, []]))
  }

  /** The longest time without a record. */
  get stallMs(): number {
    return Math.max(this.#stallMs, this.#isStopped ? 0 : performance.now() - this.#progressAt)
  }

  /** Reads until it has all records, or is stopped. @param pauseMs after each fetch */
  async readAll(pauseMs = 0): Promise<void> {
    while (!this.#isStopped) {
      const results = await this.#fetch()
      for (const result of results) this.#take(result)
      const served = results.filter(({ errorCode }) => errorCode === 0)
      const isAtEnd = ({ partition, nextOffset }: Fetched): boolean =>
        this.numbers.get(partition)?.length === nextOffset
      if (served.length < this.numbers.size) await sleep(Math.max(pauseMs, BACKOFF_MS))
      else if (served.every(isAtEnd)) this.stop()
      else await sleep(pauseMs)
    }
  }

  stop(): void {
    this.#stallMs = this.stallMs
    this.#isStopped = true
    this.#disconnect()
  }

  /** @returns no results if the connection ends first */
  async #fetch(): Promise<Fetched[]> {
    const offsets = [...this.numbers].map(([partition, { length }]) => [partition, length] as const)
    this.#socket ??= new ClientSocket({
      onResponse: frame => this.#answer(frame),
      onClose: () => this.#disconnect(),
    })
    this.#socket.send(fetchRequest(this.#topic, new Map(offsets)))
    const timer = setTimeout(() => {
      this.timeouts++
      this.#disconnect()
    }, TIMEOUT_MS)
    const frame = await new Promise<Buffer | undefined>(resolve => {
      this.#answer = resolve
    })
    clearTimeout(timer)
    return frame === undefined ? [] : readFetched(frame)
  }

  #take({ partition, batches }: Fetched): void {
    if (batches.length === 0) return
    const numbers = this.numbers.get(partition) as number[]
    for (const { offset, number, sizeBytes } of batches) {
      if (offset !== numbers.length) {
        this.breaches.push(`${this.#topic}-${partition} gave ${offset} for ${numbers.length}`)
      }
      numbers.push(number)
      this.readBytes += sizeBytes
    }
    this.#stallMs = this.stallMs
    this.#progressAt = performance.now()
    // As Java's does, so that no partition is always the last.
    this.numbers.delete(partition)
    this.numbers.set(partition, numbers)
  }

  #disconnect(): void {
    this.#socket?.close()
    this.#socket = undefined
    this.#answer()
  }
}
