/**
 * Keeps a follower ready to lead. After each manifest of another node, its worker reads what the
 * first commits would read (workers/cold/rehearsal.ts). That fetches those blocks into the local
 * cache, with the priority 'upkeep'. Producers are read only while all tables fit the caches:
 * otherwise their blocks would evict each other, and those that reads need.
 */
import { clock, type Timer } from '../../shared/clock.ts'
import { REQUEST } from '../../shared/threads/messages.ts'
import type { Logger } from '../base/logger.ts'
import { Loop } from '../base/loop.ts'
import type { ShardState } from './shard-state.ts'
import type { TableStore } from './table-store.ts'

/** A flush is often followed by a compaction, whose tables take the place of its own. */
const DELAY_MS = 200

export class Rehearsal {
  readonly #shard: ShardState
  readonly #tables: TableStore
  readonly #loop: Loop
  #timer: Timer | undefined

  constructor(shard: ShardState, tables: TableStore, logger: Logger) {
    this.#shard = shard
    this.#tables = tables
    this.#loop = new Loop({
      work: () => this.#readHeads(logger),
      onFailure: err =>
        logger.debug({ shard: shard.number, err }, 'this follower could not warm its cache'),
      retryMsFirst: 1000,
    })
  }

  /** The shard has other tables. */
  plan(): void {
    this.#timer ??= clock
      .setTimeout(() => {
        this.#timer = undefined
        this.#loop.wake()
      }, DELAY_MS)
      .unref()
  }

  close(): void {
    clock.clear(this.#timer)
    void this.#loop.close()
  }

  async #readHeads(logger: Logger): Promise<void> {
    const shard = this.#shard
    let from = new Uint8Array(0)
    do {
      if (shard.failure !== undefined) return
      from = await shard.request(
        REQUEST.rehearse,
        out => out.u8(Number(this.#tables.allFit)).raw(from),
        reader => reader.raw(reader.remaining).slice(),
      )
    } while (from.length > 0)
    logger.debug({ shard: shard.number }, 'this follower has warmed its cache for a failover')
  }
}
