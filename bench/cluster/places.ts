/** The nodes on which the suite `cluster` looks up. They start when a case first needs them. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { Answers } from '../harness/answers.ts'
import { CPU_US } from '../harness/counts.ts'
import type { Case, Round } from '../harness/measure.ts'
import { sum } from '../harness/statistics.ts'
import type { Run } from '../harness/suite.ts'
import { BenchCluster } from '../store/cluster/bench-cluster.ts'
import { FRAMES } from '../store/cluster/node-requests.ts'
import { BATCH_ROWS, type Calls, type LookupOrder } from './lookup-loop.ts'

const CALLER = 1
/** V8 needs thousands of round trips to optimize their code, however short a round is. */
const WARM_UP_CALLS = 8000
const WARM_UP_STEP_MS = 1000
const WARM_UP_STEPS_MAX = 4
/** A leader that waits for a core must keep its shards. */
const ELECTION_TIMEOUT_MS = 4000

/** Node 1 leads shard 0, and node 2 shard 1. */
const PLACES = [
  { name: 'on one node', nodes: 1, shard: 0 },
  { name: 'on the leader', nodes: 3, shard: 0 },
  { name: 'on a follower', nodes: 3, shard: 1 },
]

export interface Row extends Calls {
  readonly readLeases?: boolean
}

type Sizes = Pick<LookupOrder, 'extentsPerPartition' | 'cpuMs'>

export class Places implements AsyncDisposable {
  readonly #run: Run
  readonly #sizes: Sizes
  readonly #clusters = new Map<string, BenchCluster>()

  constructor(run: Run, sizes: Sizes) {
    this.#run = run
    this.#sizes = sizes
  }

  /** The same calls in each place. A single node needs no lease, and is the baseline. */
  casesOf(workload: string, rowName: string, row: Row): Case[] {
    return PLACES.map(({ name, nodes, shard }) => {
      const order = { ...row, ...this.#sizes, shard }
      let cluster: BenchCluster
      return {
        workload,
        variant: `${rowName}, ${name}`,
        unit: 'lookups',
        isBaseline: nodes === 1,
        prepare: async round => {
          cluster = await this.#started(nodes, nodes > 1 && row.readLeases === true)
          if (round === 0 && !this.#run.isSmall) await warmUp(cluster, order)
          await cluster.ask(CALLER, 'prepareLookups', order)
        },
        run: () => roundOf(cluster, order),
        async finish() {
          const shards = await cluster.ask(CALLER, 'shards', undefined)
          assert.equal(shards[shard].leader, shard + 1, 'the leader has changed during a round')
        },
      }
    })
  }

  async #started(nodes: number, readLeases: boolean): Promise<BenchCluster> {
    const name = `nodes-${nodes}${readLeases ? '-leases' : ''}`
    const settings = {
      workers: 1,
      tailIntervalMs: null,
      cluster: { readLeases, electionTimeoutMs: ELECTION_TIMEOUT_MS },
    }
    const cluster =
      this.#clusters.get(name) ??
      (await BenchCluster.start(this.#run, join(this.#run.directory, name), settings, nodes))
    this.#clusters.set(name, cluster)
    return cluster
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#clusters.values()].map(cluster => cluster.killAll()))
  }
}

async function warmUp(cluster: BenchCluster, order: LookupOrder): Promise<void> {
  const longer = { ...order, cpuMs: WARM_UP_STEP_MS }
  let left = WARM_UP_CALLS * order.callers * (order.isBatch ? BATCH_ROWS : 1)
  for (let step = 0; step < WARM_UP_STEPS_MAX && left > 0; step++) {
    await cluster.ask(CALLER, 'prepareLookups', longer)
    left -= (await cluster.ask(CALLER, 'lookUp', longer)).checked
  }
}

/** The round's time is the CPU time of all nodes. */
async function roundOf(cluster: BenchCluster, order: LookupOrder): Promise<Round> {
  const frames = async (): Promise<number> =>
    sum((await cluster.askAll('counts', undefined)).map(counts => counts[FRAMES]))
  const cpu = async (): Promise<number> => sum(await cluster.askAll('cpuUs', undefined))
  const [framesBefore, cpuBefore] = [await frames(), await cpu()]
  const { checked, hash } = await cluster.ask(CALLER, 'lookUp', order)
  const cpuUs = (await cpu()) - cpuBefore
  // Less than a thousandth is heartbeats.
  const framesEach = Math.round((1000 * ((await frames()) - framesBefore)) / checked) / 1000
  return {
    operations: checked,
    elapsedMs: cpuUs / 1000,
    answers: Answers.from(checked, hash),
    details: { [CPU_US]: cpuUs / checked, [FRAMES]: framesEach },
  }
}
