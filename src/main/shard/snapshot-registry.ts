/**
 * The sequences whose row versions flushes and compactions keep (docs/inside/storage.md, "Flush").
 */

import { MetastoreError } from '../../codec/errors.ts'

export function lostSnapshot(shard: number): MetastoreError {
  const why = 'the snapshot is lost, because another node has flushed'
  return new MetastoreError('UNAVAILABLE', `shard ${shard}: ${why}`)
}

export interface LiveSnapshot {
  readonly sequence: number
  /** Flushes and compactions may drop what only this snapshot sees. May be called again. */
  release(): void
}

interface Count {
  readonly sequence: number
  live: number
}

export class SnapshotRegistry {
  /** How many snapshots there are, by sequence. Only #newest may stay with none. */
  readonly #counts = new Map<number, Count>()
  /** Most snapshots are of one sequence and short-lived: they need not touch the map. */
  #newest: Count = { sequence: -1, live: 0 }
  /** Set when the store is shared. */
  attached: { snapshots(): number[] } | undefined

  take(sequence: number): LiveSnapshot {
    if (sequence !== this.#newest.sequence) this.#turnTo(sequence)
    const count = this.#newest
    count.live++
    let isReleased = false
    return {
      sequence,
      release: () => {
        if (isReleased) return
        isReleased = true
        if (--count.live === 0 && count !== this.#newest) this.#counts.delete(sequence)
      },
    }
  }

  #turnTo(sequence: number): void {
    if (this.#newest.live === 0) this.#counts.delete(this.#newest.sequence)
    this.#newest = this.#counts.get(sequence) ?? { sequence, live: 0 }
    this.#counts.set(sequence, this.#newest)
  }

  /** Ascending. */
  sequences(): number[] {
    const own = [...this.#counts.values()].flatMap(({ sequence, live }) =>
      live > 0 ? sequence : [],
    )
    const all = new Set([...own, ...(this.attached?.snapshots() ?? [])])
    return [...all].sort((a, b) => a - b)
  }
}
