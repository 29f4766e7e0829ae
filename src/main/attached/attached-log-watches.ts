/**
 * The watchers of an attached thread's waiting fetches. The owner watches for them
 * (sharing/served-log-watches.ts). Each has one question there, so a slow thread gets no backlog.
 */
import { TP_BYTES } from '../../codec/keys.ts'
import type { LogChange, LogWatcher } from '../shard/watch-index.ts'
import type { OwnerLine } from './owner-line.ts'

export class AttachedLogWatches {
  readonly #line: OwnerLine
  readonly #ids = new Map<LogWatcher, number>()
  #lastId = 0

  constructor(line: OwnerLine) {
    this.#line = line
  }

  /** See LogWatches.add(). */
  add(shard: number, watcher: LogWatcher): void {
    const id = ++this.#lastId
    const partitions = new Uint8Array(watcher.partitions.length * TP_BYTES)
    for (const [i, tp] of watcher.partitions.entries()) partitions.set(tp, i * TP_BYTES)
    this.#ids.set(watcher, id)
    // A question fails only when the store ends, which also ends the fetch.
    this.#follow(watcher, this.#line.call('watchLogs', id, shard, partitions)).catch(() => {})
  }

  async #follow(watcher: LogWatcher, firstChange: Promise<LogChange>): Promise<void> {
    let change = await firstChange
    for (let id = this.#ids.get(watcher); id !== undefined; id = this.#ids.get(watcher)) {
      watcher.changed(change)
      change = await this.#line.call('nextLogChange', id)
    }
  }

  remove(watcher: LogWatcher): void {
    const id = this.#ids.get(watcher)
    if (id === undefined) return
    this.#ids.delete(watcher)
    this.#line.tell('unwatchLogs', id)
  }
}
