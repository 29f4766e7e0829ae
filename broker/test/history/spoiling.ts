/** Builds defects into the handlers of the brokers in this process. */
import type { TestContext } from 'node:test'
import { batchesOf } from '../../src/log/producers/stored-batches.ts'
import type { ApiName } from '../../src/protocol/apis.ts'
import type { Handler } from '../../src/requests/context.ts'
import { HANDLERS } from '../../src/requests/handlers.ts'
import { nameOf, type Place } from './transaction-events.ts'

export type Args<N extends ApiName> = Parameters<Handler<N>>
export type Answering<N extends ApiName> = ReturnType<Handler<N>>

/** Gives a handler a defect until the test ends. @param defect `call` counts from 1 */
export function spoil<N extends ApiName>(
  t: TestContext,
  api: N,
  defect: (call: number, sound: () => Answering<N>, ...args: Args<N>) => Answering<N>,
): void {
  const handlers = HANDLERS as Record<N, unknown>
  const sound = handlers[api] as Handler<N>
  let calls = 0
  handlers[api] = (...args: Args<N>) => defect(++calls, () => sound(...args), ...args)
  t.after(() => {
    handlers[api] = sound
  })
}

/** Fetches get the log as a compaction would leave it that removes the batch at this offset. */
export function removeBatch(t: TestContext, removed: number, only?: Place): void {
  spoil(t, 'Fetch', async (_, sound) => {
    const answer = await sound()
    const found = answer?.responses[0].partitions[0]
    if (found === undefined) return answer
    const place = { topic: answer?.responses[0].topic ?? '', partition: found.partitionIndex }
    if (only !== undefined && nameOf(only) !== nameOf(place)) return answer
    const batches = [...batchesOf(Buffer.concat(found.records))]
    const kept = batches.filter(({ baseOffset }) => baseOffset !== removed)
    Object.assign(found, { records: kept.map(({ bytes }) => bytes) })
    return answer
  })
}
