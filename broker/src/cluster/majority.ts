/** The wait of a broker that starts before a majority of its cluster has. */
import { type Logger, type Metastore, MetastoreError } from 'waymark'
import { clock, networkLimitMs, sleep } from 'waymark/internal'
import { isAlone } from './leadership.ts'

/** The log tells so often why the broker still waits. */
const ATTEMPT_MS = 5000
const PAUSE_MS = 50

/**
 * Repeats a step of the start while the cluster has no leader for it.
 * @param step gets the time that its first call of the metastore may take
 * @throws MetastoreError UNAVAILABLE after `startTimeoutMs`; what else the step throws
 */
export async function withMajority<T>(
  store: Metastore,
  { startTimeoutMs, logger }: { readonly startTimeoutMs: number; readonly logger: Logger },
  step: (timeoutMs: number | undefined) => Promise<T>,
): Promise<T> {
  if (isAlone(store)) return await step(undefined)
  const deadline = clock.monotonicMs() + startTimeoutMs
  const leftMs = (): number => Math.ceil(deadline - clock.monotonicMs())
  for (;;) {
    try {
      return await step(Math.max(1, Math.min(networkLimitMs(ATTEMPT_MS, store), leftMs())))
    } catch (error) {
      if (!isPassing(error)) throw error
      // Rejects if the store was closed, or has failed.
      await store.status()
      if (leftMs() <= PAUSE_MS) {
        const waited = `no majority of the members has responded within ${startTimeoutMs} ms`
        throw new MetastoreError('UNAVAILABLE', `${waited}: ${error.message}`, { cause: error })
      }
      logger.warn({ reason: error.message }, 'this broker waits for a majority of the members')
      await sleep(PAUSE_MS)
    }
  }
}

function isPassing(error: unknown): error is Error {
  return error instanceof MetastoreError && (error.retryable || error.code === 'INDETERMINATE')
}
