/**
 * The changes of one shard's logs for a subscriber on another thread or node (fed-log-watches.ts),
 * which takes them with long polls.
 *
 * Invariants
 *  1. A change is kept until a poll takes it. The changes of a log add up, so a slow subscriber
 *     causes no backlog.
 *  2. At most one poll is held. The next one releases it.
 */
import { type LogChange, type LogSource, type LogWatcher, sumOf } from './watch-index.ts'

/** The most logs in each list of a poll, and in its response. */
export const POLL_LOGS_MAX = 10_000

/** Changes a subscription. The subscriber numbers its logs, and never uses an id again. */
export interface FeedUpdate {
  readonly added: { readonly id: number; readonly tp: Uint8Array }[]
  readonly removed: number[]
}

export interface FeedChange extends LogChange {
  readonly id: number
}

export interface Feed {
  /** Resolves when logs have changed, or earlier. After a failure, changes may be lost. */
  poll(update: FeedUpdate): Promise<FeedChange[]>
  close(): void
}

export class LogFeed implements Feed {
  readonly #source: LogSource
  /** Both by the id of a log. */
  readonly #watchers = new Map<number, LogWatcher>()
  readonly #changes = new Map<number, LogChange>()
  #release: (() => void) | undefined

  constructor(source: LogSource) {
    this.#source = source
  }

  get logCount(): number {
    return this.#watchers.size
  }

  async poll({ added, removed }: FeedUpdate): Promise<FeedChange[]> {
    this.release()
    for (const { id, tp } of added) this.#add(id, tp)
    for (const id of removed) this.#remove(id)
    if (this.#changes.size === 0) {
      await new Promise<void>(resolve => {
        this.#release = resolve
      })
    }
    const taken: FeedChange[] = []
    for (const [id, { sequence, sizeBytes, extentCount }] of this.#changes) {
      this.#changes.delete(id)
      if (taken.push({ id, sequence, sizeBytes, extentCount }) === POLL_LOGS_MAX) break
    }
    return taken
  }

  /** The held poll responds after the present step, and so has all changes of a commit. */
  release(): void {
    this.#release?.()
    this.#release = undefined
  }

  #add(id: number, tp: Uint8Array): void {
    const changed = (change: LogChange): void => {
      this.#changes.set(id, sumOf(this.#changes.get(id), change))
      this.release()
    }
    const watcher = { partitions: [tp], entries: undefined, changed }
    this.#remove(id)
    this.#watchers.set(id, watcher)
    this.#source.watchLogs(watcher)
  }

  #remove(id: number): void {
    const watcher = this.#watchers.get(id)
    if (watcher !== undefined) this.#source.unwatchLogs(watcher)
    this.#watchers.delete(id)
    this.#changes.delete(id)
  }

  close(): void {
    for (const id of this.#watchers.keys()) this.#remove(id)
    this.release()
  }
}
