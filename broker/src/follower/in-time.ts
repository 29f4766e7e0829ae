/** A follower does not wait long for the bucket: the leader may have the records in memory. */
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'

/** Well below the 30 s after which clients give a request up. */
export const STALL_MS = 5000

/** Settles as `work` does, which goes on. @throws KafkaError KAFKA_STORAGE_ERROR after STALL_MS */
export function inTime<T>(work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void =>
      reject(new KafkaError(ERROR.KAFKA_STORAGE_ERROR, `a read has taken ${STALL_MS} ms`))
    const timer = clock.setTimeout(giveUp, STALL_MS).unref()
    work.finally(() => clock.clear(timer)).then(resolve, reject)
  })
}
