/** Fetch sessions begin, change and end, with right and wrong ids, epochs and versions. */
import { ERROR } from '../../../src/protocol/errors.ts'
import type { Run } from '../run.ts'
import { OLDEST } from './batches.ts'
import { createTopic, several, TIMEOUT_MS, takeSteps, UNKNOWN_ID } from './common.ts'
import { fetchRequest, produce } from './records.ts'

export async function sessions(run: Run): Promise<void> {
  const { dice } = run
  const topics = [await createTopic(run, 'one', 3), await createTopic(run, 'two', 2)]
  const missing = { name: run.name('missing'), topicId: UNKNOWN_ID, partitions: 1 }
  const known = topics.flatMap(topic =>
    Array.from({ length: topic.partitions }, (_, index) => ({ topic, index, end: 0 })),
  )
  const places = [...known, ...known, { topic: missing, index: 0, end: 0 }]
  const line = run.line('open')
  let [sessionId, epoch, hasIds] = [0, 0, false]

  const fetch = async (sessionEpoch: number, withIds = hasIds, id = sessionId): Promise<void> => {
    const isFull = sessionEpoch === 0 || sessionEpoch === -1
    const named = isFull || dice.chance(50) ? several(dice, places, isFull ? 6 : 2) : []
    const forgotten = !isFull && dice.chance(30) ? several(dice, places, 3) : []
    const request = {
      ...fetchRequest(topics[0]),
      sessionId: id,
      sessionEpoch,
      topics: named.flatMap(({ topic, index, end }) => {
        const fetchOffset = dice.pick([end, end, end, end, end + 1, Math.max(0, end - 1)])
        return fetchRequest(topic, { partition: index, fetchOffset }).topics ?? []
      }),
      forgottenTopicsData: forgotten.map(({ topic: { name, topicId }, index }) => {
        return { topic: name, topicId, partitions: [index] }
      }),
    }
    const versions = withIds ? { from: 13 } : { from: 7, to: 12 }
    const answer = await run.ask('Fetch', request, { line, ...versions })
    if (answer?.errorCode !== ERROR.NONE) return
    // The id of an ended session is kept, and sent again.
    sessionId = answer.sessionId || sessionId
    epoch = sessionEpoch + 1 || 1
    hasIds = withIds
  }

  await fetch(0)
  await takeSteps(run, 120, [
    [12, () => fetch(epoch)],
    [2, () => fetch(0, dice.chance(50))],
    [1, () => (dice.chance(40) ? fetch(-1) : fetch(epoch, hasIds, 7))],
    [1, () => fetch(dice.pick([epoch + 1, -5]))],
    [1, () => fetch(epoch, !hasIds)],
    [
      4,
      () => {
        const place = dice.pick(known)
        place.end++
        return produce(run, place.topic, [OLDEST], place.index)
      },
    ],
    [
      1,
      () => {
        const { topic, index, end } = dice.pick(known)
        const partitions = [{ partitionIndex: index, offset: end }]
        const request = { topics: [{ name: topic.name, partitions }], timeoutMs: TIMEOUT_MS }
        return run.ask('DeleteRecords', request)
      },
    ],
  ])
}
