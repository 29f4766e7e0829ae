/**
 * findByOffset while other callers commit to the same shards. The caller looks up some
 * offsets, then lets the event loop turn, as a broker does between two requests: else nothing would
 * be committed. Only the time of the lookups counts.
 */
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Answers } from '../../harness/answers.ts'
import type { Case, Round } from '../../harness/measure.ts'
import { type BenchContext, sized } from '../context.ts'
import { Committer } from '../support/committer.ts'
import { LookupExtents } from '../support/lookup-extents.ts'

const LOOKUPS_A_TURN = 64
const WRITERS = 64
const PARTITIONS_PER_SHARD = 100
const EXTENTS_A_COMMIT = 10

export async function runLookupUnderWrites(context: BenchContext): Promise<void> {
  await using extents = await LookupExtents.open(join(context.directory, 'under-writes'), context)
  const queries = extents.queries(sized(context, 192_000, 640))
  // Partitions of their own, so that the answers stay.
  const skipped = sized(context, 125, 10)
  const { store } = extents
  const committer = new Committer(store, PARTITIONS_PER_SHARD, EXTENTS_A_COMMIT, skipped)
  const common = { workload: 'lookup-under-writes', unit: 'lookups' }
  let commits = 0
  let isWriting = false
  let writers: Promise<unknown> = Promise.resolve()
  const write = async (): Promise<void> => {
    const answers = new Answers()
    while (isWriting) await committer.commit(commits++, answers)
  }
  const lookUp = (): Promise<Round> =>
    extents.lookUpAwaited(queries, LOOKUPS_A_TURN, () => nextTurn())
  const quiet: Case = { ...common, variant: 'nothing else', run: lookUp }
  const busy: Case = {
    ...common,
    variant: `${WRITERS} callers commit`,
    prepare: async () => {
      isWriting = true
      writers = Promise.all(Array.from({ length: WRITERS }, write))
    },
    run: async () => {
      const [before, startedAt] = [commits, performance.now()]
      const round = await lookUp()
      const seconds = (performance.now() - startedAt) / 1000
      return { ...round, details: { 'commits a second': (commits - before) / seconds } }
    },
    finish: async () => {
      isWriting = false
      await writers
    },
  }
  await context.measure(quiet, busy)
}
