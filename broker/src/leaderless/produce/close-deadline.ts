/** Decides when close() gives up the batches that are left. */
import { clock, type Timer } from 'waymark/internal'

/** Without `closeTimeoutMs`, close() gives up when no upload has advanced for so long. */
const STILL_MS = 10_000
const LOOK_MS = 500

/**
 * @param timeoutMs the option `closeTimeoutMs`
 * @param progress gives a value that changes while uploads advance
 * @returns the function that cancels the deadline
 */
export function setCloseDeadline(
  timeoutMs: number | undefined,
  progress: () => unknown,
  giveUp: () => void,
): () => void {
  let [seen, movedAt] = [progress(), clock.monotonicMs()]
  const look = (): void => {
    const [now, present] = [clock.monotonicMs(), progress()]
    if (present !== seen) [seen, movedAt] = [present, now]
    const leftMs = movedAt + STILL_MS - now
    if (leftMs > 0) timer = clock.setTimeout(look, Math.min(LOOK_MS, leftMs))
    else giveUp()
  }
  let timer: Timer = clock.setTimeout(timeoutMs === undefined ? look : giveUp, timeoutMs ?? LOOK_MS)
  return () => clock.clear(timer)
}
