/** Builds defects into the handlers of the brokers in this process. */
import type { TestContext } from 'node:test'
import { batchesOf } from '../../src/log/producers/stored-batches.ts'
import type { ApiName } from '../../src/protocol/apis.ts'
import type { Api } from '../../src/requests/api.ts'
import { API_TABLE } from '../../src/requests/table.ts'
import { nameOf, type Place } from './transaction-events.ts'

export type Args<N extends ApiName> = Parameters<Api<N>['handle']>
export type Answering<N extends ApiName> = ReturnType<Api<N>['handle']>

/** Gives a handler a defect until the test ends. @param defect `call` counts from 1 */
export function spoil<N extends ApiName>(
  t: TestContext,
  api: N,
  defect: (call: number, sound: () => Answering<N>, ...args: Args<N>) => Answering<N>,
): void {
  const spoiled = API_TABLE[api] as unknown as Api<N>
  const sound = spoiled.handle
  let calls = 0
  spoiled.handle = (...args: Args<N>) => defect(++calls, () => sound(...args), ...args)
  t.after(() => {
    spoiled.handle = sound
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
