/**
 * Tells a waiting fetch which of its partitions have changed. The fetch registers with each log
 * once, so a change costs it the same whether it has ten partitions or ten thousand.
 */
import { clock } from 'waymark/internal'
import { STEP_ITEMS, type Walk, WOKEN } from '../../base/in-slices.ts'
import type { ReadableLog } from './readable-log.ts'

/** More changes are not listed: a walk through all items then costs little more. */
const LISTED_MAX = 4 * STEP_ITEMS

type Watchable = Pick<ReadableLog, 'watchers' | 'dropped'>

export class LogWatch<T> {
  readonly #watched = new Map<Watchable, { readonly items: T[]; readonly watcher: () => void }>()
  /** undefined: too many have changed. */
  #changed: Set<T> | undefined = new Set()
  #wake: (() => void) | undefined

  /** Marks `item` at each change of `log`, until that is dropped. Call it once for each pair. */
  follow(item: T, log: Watchable): void {
    if (this.#watched.get(log)?.items.push(item) !== undefined) return
    const items = [item]
    const watcher = (): void => {
      if (items.length > LISTED_MAX) this.#changed = undefined
      for (const one of this.#changed === undefined ? [item] : items) this.mark(one)
      if (log.dropped === undefined) return
      log.watchers.delete(watcher)
      this.#watched.delete(log)
    }
    log.watchers.add(watcher)
    this.#watched.set(log, { items, watcher })
  }

  mark(item: T): void {
    if (this.#changed !== undefined && this.#changed.add(item).size > LISTED_MAX) {
      this.#changed = undefined
    }
    this.#wake?.()
  }

  /**
   * The items that were marked since the last call. Waits at most `waitMs` for the first one.
   * @returns undefined: any item may have changed
   */
  async changes(waitMs: number): Promise<T[] | undefined> {
    if (this.#changed?.size === 0) {
      await new Promise<void>(resolve => {
        const wake = (): void => {
          this.#wake = undefined
          clock.clear(timer)
          resolve()
        }
        const timer = clock.setTimeout(wake, waitMs)
        this.#wake = wake
      })
      // One commit may wake thousands of fetches.
      await WOKEN.pass(this.#watched.size)
    }
    const changed = this.#changed && [...this.#changed]
    this.#changed = new Set()
    return changed
  }

  *closing(): Walk {
    for (const [log, { watcher }] of this.#watched) {
      log.watchers.delete(watcher)
      yield
    }
  }
}
