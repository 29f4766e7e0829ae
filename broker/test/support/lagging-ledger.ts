/** Imitates a coordinator whose replica lags, for the reads that it does not confirm (ledger.ts). */
import { RecordStore } from 'waymark'
import { ID_KEY } from '../../src/transactions/rows.ts'

/**
 * In this thread, two of three such reads of a transaction get the row that an earlier one saw.
 * `outdated` counts those that differ from the current row.
 */
export function lagLedgers(): Disposable & { outdated: number } {
  const { getSync } = RecordStore.prototype
  const seen = new Map<string, { reads: number; value?: Uint8Array | undefined }>()
  const lag = {
    outdated: 0,
    [Symbol.dispose]: () => void Object.assign(RecordStore.prototype, { getSync }),
  }
  RecordStore.prototype.getSync = function (...args) {
    const [current, key] = [getSync.apply(this, args), String(args[1])]
    if (!key.startsWith(ID_KEY)) return current
    const row = seen.get(key) ?? { reads: 0 }
    seen.set(key, row)
    if (row.reads++ % 3 === 0) row.value = current
    if (current?.join() !== row.value?.join()) lag.outdated++
    return row.value
  }
  return lag
}
