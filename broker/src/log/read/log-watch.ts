/**
 * Tells a waiting fetch which of its partitions have changed. The fetch registers with each log
 * once, so a change costs it the same whether it has ten partitions or ten thousand.
 */
import { clock } from 'waymark/internal'
import type { ReadableLog } from './readable-log.ts'

type Watchable = Pick<ReadableLog, 'watchers'>

export class LogWatch<T> {
  readonly #watched = new Map<T, { readonly log: Watchable; readonly watcher: () => void }>()
  readonly #changed = new Set<T>()
  #wake: (() => void) | undefined

  /** Marks `item` at each change of `log`, and no longer at those of its earlier log. */
  follow(item: T, log: Watchable): void {
    const before = this.#watched.get(item)
    if (before?.log === log) return
    before?.log.watchers.delete(before.watcher)
    const watcher = (): void => this.mark(item)
    log.watchers.add(watcher)
    this.#watched.set(item, { log, watcher })
  }

  mark(item: T): void {
    this.#changed.add(item)
    this.#wake?.()
  }

  /** The items that were marked since the last call. Waits at most `waitMs` for the first one. */
  async changes(waitMs: number): Promise<T[]> {
    if (this.#changed.size === 0) {
      await new Promise<void>(resolve => {
        const wake = (): void => {
          this.#wake = undefined
          clock.clear(timer)
          resolve()
        }
        const timer = clock.setTimeout(wake, waitMs)
        this.#wake = wake
      })
    }
    const changed = [...this.#changed]
    this.#changed.clear()
    return changed
  }

  close(): void {
    for (const { log, watcher } of this.#watched.values()) log.watchers.delete(watcher)
  }
}
