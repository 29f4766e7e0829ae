/** Compares a metastore with the right answers at the end of a trace. */
import { type Metastore, MetastoreError } from '../../src/index.ts'
import { forEachInFlight } from './in-flight.ts'
import type { ObjectIds } from './object-ids.ts'
import { type Outcome, outcomeOf } from './outcome.ts'
import type { RunContext } from './run-context.ts'
import { count } from './text.ts'
import type { TraceQuery } from './trace.ts'

const READS_IN_FLIGHT = 64

/**
 * Checks every partition's state and every query, and prints the outcome. Only a whole trace has
 * known answers.
 * @param part of the run, for mismatches
 */
export async function checkAnswers(
  { isWhole, answers: { partitions, queries }, mismatches, say }: RunContext,
  metastore: Metastore,
  ids: ObjectIds,
  part: string,
): Promise<void> {
  if (!isWhole) return
  const before = mismatches.count
  await forEachInFlight(partitions.length, READS_IN_FLIGHT, async index => {
    const { topicPartition: tp, ...state } = partitions[index]
    const reads = Promise.all([metastore.getOffsets(tp), metastore.getSize(tp)])
    const got = await outcomeOf(reads.then(([offsets, size]) => ({ ...offsets, ...size })))
    mismatches.expect(`${part}: partition ${tp.topicId}-${tp.partition}`, got, state)
  })
  await forEachInFlight(queries.length, READS_IN_FLIGHT, async index => {
    const { answer, ...query } = queries[index]
    const got = await outcomeOf(ask(metastore, query))
    const where = `${part}: query ${index + 1} ${JSON.stringify(query)}`
    mismatches.expect(where, withName(got, ids), answer)
  })
  const [wrong, all] = [mismatches.count - before, count(partitions.length + queries.length)]
  if (wrong === 0) say(`${part}, all ${all} lookups match the model`)
  else say(`${part}, ${count(wrong)} of ${all} lookups DIFFER from the model`)
}

async function ask(metastore: Metastore, query: Omit<TraceQuery, 'answer'>): Promise<unknown> {
  const { topicPartition: tp, offset = 0, minOffset = 0 } = query
  switch (query.call) {
    case 'getOffsets':
      return metastore.getOffsets(tp)
    case 'findByOffset':
      return metastore.findByOffset(tp, offset)
    case 'findByTimestamp':
      return metastore.findByTimestamp(tp, query.timestamp ?? 0, { minOffset })
    case 'getOffsetForBytes':
      return metastore.getOffsetForBytes(tp, query.bytes ?? 0)
    case 'getTermForOffset':
      return metastore.getTermForOffset(tp, offset)
    case 'getEndOffsetForTerm':
      return metastore.getEndOffsetForTerm(tp, query.term ?? 0)
    case 'getCompactionInfo': {
      const tombstoneRemovalBound = query.tombstoneRemovalBound ?? 0
      const [info] = await metastore.getCompactionInfo([
        { topicPartition: tp, tombstoneRemovalBound },
      ])
      if (info instanceof MetastoreError) throw info
      return info
    }
    default:
      throw new Error(`unknown query ${query.call}`)
  }
}

/** Replaces the object's id by its name: the trace has names, because ids are new in each run. */
function withName(outcome: Outcome, ids: ObjectIds): Outcome {
  const { answer } = outcome
  if (typeof answer !== 'object' || answer === null || !('objectId' in answer)) return outcome
  const { objectId, ...rest } = answer
  return { answer: { ...rest, object: ids.name(String(objectId)) } }
}
