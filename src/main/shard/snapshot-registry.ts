/** The sequences whose row versions flushes and compactions keep (docs/storage.md, "Flush"). */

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

export class SnapshotRegistry {
  /** How many snapshots there are, by sequence. */
  readonly #counts = new Map<number, number>()

  /** Set when the store is shared. */
  attached: { snapshots(): number[] } | undefined

  take(sequence: number): LiveSnapshot {
    this.#counts.set(sequence, (this.#counts.get(sequence) ?? 0) + 1)
    let isReleased = false
    return {
      sequence,
      release: () => {
        if (isReleased) return
        isReleased = true
        const left = (this.#counts.get(sequence) ?? 1) - 1
        if (left === 0) this.#counts.delete(sequence)
        else this.#counts.set(sequence, left)
      },
    }
  }

  /** Ascending. */
  sequences(): number[] {
    const all = new Set([...this.#counts.keys(), ...(this.attached?.snapshots() ?? [])])
    return [...all].sort((a, b) => a - b)
  }
}
