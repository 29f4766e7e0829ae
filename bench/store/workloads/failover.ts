/**
 * A node that leads shards is killed: how long until each of them takes a write again, through
 * another node. With few rows that nobody has flushed and with many: it must not depend on them.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Answers } from '../../harness/answers.ts'
import type { Round } from '../../harness/measure.ts'
import { msOf, sum } from '../../harness/statistics.ts'
import { atMost } from '../../harness/targets.ts'
import { BenchCluster } from '../cluster/bench-cluster.ts'
import { type BenchContext, sized } from '../context.ts'
import { BATCH_ROWS } from '../support/records.ts'

/** A part of --rows, for comparison. */
const FEW = 0.01
/** Writers are at work for so long before the node is killed. */
const WRITING_MS = 300
const TIMEOUTS = 'election timeouts, most'

export async function runFailover(context: BenchContext): Promise<void> {
  const { shards, frozen, kills } = context
  const few = Math.round(context.rows * FEW)
  for (const rows of few > BATCH_ROWS ? [few, context.rows] : [context.rows]) {
    await using cluster = await BenchCluster.start(context, join(context.directory, `${rows}`), {
      shards,
    })
    await cluster.askAll('fill', { kind: 'records', rows })
    await context.measure({
      workload: 'failover',
      variant: `${rows} unflushed rows, one of three nodes ${frozen ? 'frozen' : 'killed'}`,
      unit: 'failovers',
      roundCount: kills,
      targets: [atMost(TIMEOUTS, 2)],
      run: (_, round) => killOne(context, cluster, round),
    })
  }
}

async function killOne(
  context: BenchContext,
  cluster: BenchCluster,
  round: number,
): Promise<Round> {
  const leaders = await cluster.spreadLeaders()
  const victim = leaders[round % leaders.length]
  const [survivor, other] = cluster.nodeIds.filter(nodeId => nodeId !== victim)
  const shards = leaders.flatMap((leader, shard) => (leader === victim ? [shard] : []))
  const terms = async (): Promise<number> =>
    sum((await cluster.ask(survivor, 'shards', undefined)).map(({ term }) => term))
  const termsBefore = await terms()
  await cluster.ask(survivor, 'beginWriting', { shards })
  await sleep(sized(context, WRITING_MS, 50))

  const since = context.frozen ? cluster.freeze(victim) : cluster.kill(victim)
  const report = await cluster.ask(survivor, 'endWriting', { since })
  const elections = (await terms()) - termsBefore
  cluster.kill(victim)
  const latenciesMs = report.acknowledgedAt.map(at => at - since)
  const answers = Answers.from(report.checked, report.hash)
  for (const nodeId of [survivor, other]) {
    answers.expect(await cluster.ask(nodeId, 'flushedBytes', undefined), 0)
  }
  const backMs = await msOf(() => cluster.open(victim).then(() => cluster.settled()))

  const elapsedMs = Math.max(...latenciesMs)
  return {
    ...{ operations: 1, elapsedMs, answers, latenciesMs },
    details: { 'shards it led': shards.length, 'ms until it is back with all rows': backMs },
    maxima: {
      [TIMEOUTS]: elapsedMs / cluster.electionTimeoutMs,
      'elections without a winner, most': elections - shards.length,
    },
  }
}
