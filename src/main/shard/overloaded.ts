/** How much may wait in the queues of a shard's writes, and the error past these limits. */
import { MetastoreError } from '../../codec/errors.ts'

/**
 * Bytes of writes that may wait for their worker, their commit or their acknowledgement; also those
 * that wait for a leader. Less than a group takes without a commit (uncommittedBytesMax in
 * raft/options.ts): batches may be larger.
 */
export const WAITING_BYTES_MAX: number = 16 * 1024 * 1024
/** Answers that may wait for a commit, and writes for a leader. */
export const WAITING_MAX = 65_536
/** The same for a queue that has writes with `overload: 'wait'`. */
const PATIENT_BYTES_MAX = 64 * 1024 * 1024
const PATIENT_MAX = 131_072
/** Milliseconds that OVERLOADED tells the caller to wait. */
export const RETRY_AFTER_MS = 20
/** The possible causes when the log cannot make its next file. */
export const LOG_IS_FULL = 'the disk of the log is full, or the process lacks descriptors or memory'

export function overloaded(shard: number, reason: string, retryAfterMs: number): MetastoreError {
  return new MetastoreError('OVERLOADED', `shard ${shard}: ${reason}`, {
    details: { retryAfterMs },
  })
}

export function isOverloaded(error: unknown): error is MetastoreError {
  return error instanceof MetastoreError && error.code === 'OVERLOADED'
}

/**
 * @param count what waits already, and its bytes
 * @param isPatient whether the next write has `overload: 'wait'`
 * @throws OVERLOADED when it may not wait as well
 */
export function admitWaiting(
  shard: number,
  count: number,
  bytes: number,
  isPatient: boolean,
): void {
  const countMax = isPatient ? PATIENT_MAX : WAITING_MAX
  const bytesMax = isPatient ? PATIENT_BYTES_MAX : WAITING_BYTES_MAX
  if (count < countMax && bytes < bytesMax) return
  const reason = `${count} writes of ${bytes} bytes wait already`
  throw overloaded(shard, reason, RETRY_AFTER_MS)
}
