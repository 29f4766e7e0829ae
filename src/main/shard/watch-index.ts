/**
 * The watchers of one shard's logs, by log. Every source of changes keeps this invariant:
 *
 * A watcher learns of each change of its logs. It is first told that anything may have changed up
 * to the source's sequence, and then of each later change. So it need not say what it has read, and
 * can move to another source at any time. It may also be told of a change that has not happened.
 */

/** One or several changes of a log. */
export interface LogChange {
  /** A read at this sequence sees them. */
  readonly sequence: number
  /** At least the bytes that were appended; Infinity if the log may have changed in another way. */
  readonly sizeBytes: number
  readonly extentCount: number
}

export interface LogWatcher {
  /** Topic partitions of one shard, as in keys. Not empty. */
  readonly partitions: readonly Uint8Array[]
  /** Its entries in the index that has it. Only that index sets them. */
  entries: WatchEntry | undefined
  /** It is called in the middle of a commit, so it must not call the store before it returns. */
  changed(change: LogChange): void
}

export interface LogSource {
  watchLogs(watcher: LogWatcher): void
  unwatchLogs(watcher: LogWatcher): void
}

export function anyChange(sequence: number): LogChange {
  return { sequence, sizeBytes: Number.POSITIVE_INFINITY, extentCount: 0 }
}

export function sumOf(earlier: LogChange | undefined, later: LogChange): LogChange {
  if (earlier === undefined) return later
  return {
    sequence: Math.max(earlier.sequence, later.sequence),
    sizeBytes: earlier.sizeBytes + later.sizeBytes,
    extentCount: earlier.extentCount + later.extentCount,
  }
}

/** A watcher in the linked list of one log. A Set for each log would cost far more garbage. */
export interface WatchEntry {
  readonly watcher: LogWatcher
  readonly log: WatchedLog
  previous: WatchEntry | undefined
  next: WatchEntry | undefined
  /** The watcher's entry for another log. */
  readonly sibling: WatchEntry | undefined
}

export class WatchedLog {
  readonly index: WatchIndex
  readonly key: number
  first: WatchEntry | undefined
  last: WatchEntry | undefined

  constructor(index: WatchIndex, key: number) {
    this.index = index
    this.key = key
  }

  tell(change: LogChange): void {
    for (let entry = this.first; entry !== undefined; entry = entry.next)
      entry.watcher.changed(change)
  }
}

export class WatchIndex {
  /** The logs that have watchers, by key. */
  readonly logs: Map<number, WatchedLog> = new Map()

  /** @param keyOf logs with the same key share their changes */
  add(watcher: LogWatcher, keyOf: (tp: Uint8Array) => number): void {
    for (const tp of watcher.partitions) {
      const key = keyOf(tp)
      const log = this.logs.get(key) ?? new WatchedLog(this, key)
      const entry = { watcher, log, previous: log.last, next: undefined, sibling: watcher.entries }
      if (log.last === undefined) {
        log.first = entry
        this.logs.set(key, log)
      } else log.last.next = entry
      log.last = entry
      watcher.entries = entry
    }
  }

  /** Ignores a watcher that it does not have. */
  remove(watcher: LogWatcher): void {
    let entry = watcher.entries
    if (entry?.log.index !== this) return
    watcher.entries = undefined
    for (; entry !== undefined; entry = entry.sibling) {
      const { log, previous, next } = entry
      if (previous === undefined) log.first = next
      else previous.next = next
      if (next === undefined) log.last = previous
      else next.previous = previous
      if (log.first === undefined) this.logs.delete(log.key)
      // A dead entry in V8's old generation would keep younger ones alive.
      entry.previous = undefined
      entry.next = undefined
    }
  }

  /** Removes all watchers, and returns them. */
  drain(): LogWatcher[] {
    const watchers: LogWatcher[] = []
    for (const log of this.logs.values()) {
      while (log.first !== undefined) {
        watchers.push(log.first.watcher)
        this.remove(log.first.watcher)
      }
    }
    return watchers
  }
}
