/** Limits of waits that tell a stuck cluster from a busy machine. */
import { availableParallelism, loadavg } from 'node:os'

/** How long something may take that needs nothing but a healthy cluster. */
export const PATIENCE_MS = 180_000
const TICK_MS = 1000

const RUNNING = new Set<Patience>()

/** The descriptions of all waits that are under way in this process. */
export function waits(): string[] {
  return [...RUNNING].map(({ describe }) => describe())
}

/** A timer that runs slower by as much as there are more busy threads than processors. */
export class Patience implements Disposable {
  isOver = false
  /** Names the awaited event, such as "the start of broker 1". */
  readonly describe: () => string
  readonly #timer: NodeJS.Timeout

  constructor(describe: () => string, onOver?: () => void) {
    this.describe = describe
    RUNNING.add(this)
    let leftMs = PATIENCE_MS
    this.#timer = setInterval(() => {
      leftMs -= TICK_MS / Math.max(1, loadavg()[0] / availableParallelism())
      if (leftMs > 0) return
      this.isOver = true
      clearInterval(this.#timer)
      onOver?.()
    }, TICK_MS)
  }

  [Symbol.dispose](): void {
    RUNNING.delete(this)
    clearInterval(this.#timer)
  }
}
