/** The appends of idempotent producers that a release from 0.9.0 on stores for make-stores.ts. */
import type { AppendRequest, Metastore } from '../../src/index.ts'
import { append, by, requestOf } from '../store/append/calls.ts'
import { TP } from '../store/threads/actor.ts'

/** Each has its last batch in another place: a compacted table, a flushed one, and the log. */
export const PRODUCER_IDS: readonly number[] = [1, 2, 2 ** 40]
export const EPOCH = 1
/** Of each producer in that epoch. A batch has two records. */
export const BATCHES = 20

export interface Appended {
  request: AppendRequest
  results: unknown
}

/** @returns the last append of each producer */
export async function writeProducers(store: Metastore): Promise<Appended[]> {
  const last: Appended[] = []
  for (const [turn, id] of PRODUCER_IDS.entries()) {
    await append(store, by(id, EPOCH - 1, 0, 3))
    for (let i = 0; i < BATCHES; i++) {
      // A stock that follows this demand would leave thousands of ids in the saved store.
      const [objectId] = await store.preregisterObjects(TP, 1)
      // The second batch is out of order, so it leaves a hole in the object.
      const request = requestOf(objectId, [by(id, EPOCH, 2 * i, 2), by(id, EPOCH, 999), {}])
      last[turn] = { request, results: await store.append(request) }
    }
    if (turn < 2) await store.flush()
    if (turn === 0) await store.compact()
  }
  await store.setStartOffset(TP, 4)
  return last
}

/** The whole log, as JSON would store it. */
export async function readPlan(store: Pick<Metastore, 'planFetch'>): Promise<unknown> {
  const plans = await store.planFetch([{ topicPartition: TP, offset: 4 }])
  return JSON.parse(JSON.stringify(plans))
}
