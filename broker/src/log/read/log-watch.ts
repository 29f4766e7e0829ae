/**
 * Tells a waiting fetch which of its partitions have changed. The fetch registers with each log
 * once, so a change costs it the same whether it has ten partitions or ten thousand.
 */
import { clock } from 'waymark/internal'
import { STEP_ITEMS, type Walk } from '../../base/in-slices.ts'
import { WAKING } from '../../base/waking.ts'
import type { ReadableLog } from './readable-log.ts'

/** More changes are not listed: a walk through all items then costs little more. */
const LISTED_MAX = 4 * STEP_ITEMS

type Watchable = Pick<ReadableLog, 'watchers' | 'dropped'>

export class LogWatch<T> {
  readonly #watched = new Map<Watchable, T[]>()
  /** The logs that have changed, some of them several times; undefined: too many. */
  #changed: Watchable[] | undefined = []
  #marked: T[] = []
  #wake: (() => void) | undefined

  /** One commit may call the watchers of many fetches for many logs each, so this does little. */
  readonly #watcher = (log: object): void => {
    if ((this.#changed?.push(log as Watchable) ?? 0) > LISTED_MAX) this.#changed = undefined
    this.#wake?.()
  }

  /** Marks `item` at each change of `log`, until that is dropped. Call it once for each pair. */
  follow(item: T, log: Watchable): void {
    if (this.#watched.get(log)?.push(item) !== undefined) return
    log.watchers.add(this.#watcher)
    this.#watched.set(log, [item])
  }

  /** Call it between two calls of changes(). */
  mark(item: T): void {
    this.#marked.push(item)
  }

  /** Ends a wait of changes(). */
  readonly interrupt = (): void => this.#wake?.()

  /**
   * The items that were marked since the last call. Waits at most `waitMs` for the first one.
   * @returns undefined: any item may have changed
   */
  async changes(waitMs: number): Promise<T[] | undefined> {
    if (this.#changed?.length === 0 && this.#marked.length === 0) {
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
      await WAKING.passRequest(this.#watched.size)
    }
    const [logs, marked] = [this.#changed, this.#marked]
    this.#changed = []
    this.#marked = []
    if (logs === undefined || marked.length > LISTED_MAX) return undefined
    const changed = new Set(marked)
    for (const log of logs) {
      const items = this.#watched.get(log) ?? []
      if (changed.size + items.length > LISTED_MAX) return undefined
      for (const item of items) changed.add(item)
      if (log.dropped === undefined) continue
      log.watchers.delete(this.#watcher)
      this.#watched.delete(log)
    }
    return [...changed]
  }

  *closing(): Walk {
    for (const log of this.#watched.keys()) {
      log.watchers.delete(this.#watcher)
      yield
    }
  }
}
