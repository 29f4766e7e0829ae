/** Calls of the public API that must succeed at the first attempt, however slow the cluster is. */
import assert from 'node:assert/strict'
import type { FetchOptions, TopicPartition } from '../../../src/api.ts'
import type { Metastore } from '../../../src/main/api/metastore.ts'
import { sleep } from '../../../src/shared/clock.ts'
import { basesOf, requestOf } from '../../store/append/calls.ts'
import { metastoreOf } from './persistent-calls.ts'
import type { SimNode } from './sim-node.ts'
import type { Stage } from './simulation.ts'

export const KIND = 'slow'
const TOPIC = '77777777-7777-4777-8777-777777777777'
/** In election timeouts. A node's longest probation is 40. */
const PATIENCE = 100

export type Work = (store: Metastore) => Promise<unknown>

/** Lets time pass until `why` returns no reason to wait. @returns how long that has taken */
export async function until(stage: Stage, why: () => string): Promise<number> {
  const { queue, settings } = stage
  const beginMs = queue.nowMs
  const endMs = beginMs + PATIENCE * Math.max(1000, settings.electionTimeoutMs)
  for (let reason = why(); reason !== ''; reason = why()) {
    assert.ok(queue.nowMs < endMs, `no progress: ${reason}`)
    await stage.pass(settings.heartbeatIntervalMs / 2)
  }
  return queue.nowMs - beginMs
}

/** Begins work on a node. The result tells its outcome once it has one. */
export function begin(stage: Stage, node: SimNode, work: Work): { isDone: boolean; error?: Error } {
  const outcome: ReturnType<typeof begin> = { isDone: false }
  stage.queue.after(0, () =>
    node.host.run(() => {
      assert.ok(node.open, `node ${node.id} is not open`)
      work(metastoreOf(node.open)).then(
        () => Object.assign(outcome, { isDone: true }),
        (error: Error) => Object.assign(outcome, { error }),
      )
    }),
  )
  return outcome
}

/** Does the work on these nodes at the same time, and fails if it fails on one. */
export async function succeed(
  stage: Stage,
  what: string,
  nodes: readonly SimNode[],
  work: Work,
): Promise<void> {
  const outcomes = nodes.map(node => begin(stage, node, work))
  await until(stage, () => {
    for (const [i, { error }] of outcomes.entries()) {
      if (error)
        throw new Error(`${what} on node ${nodes[i].id}: ${error.message}`, { cause: error })
    }
    return outcomes.every(({ isDone }) => isDone) ? '' : what
  })
}

export async function openStateless(stage: Stage): Promise<SimNode> {
  const node = stage.addStateless()
  stage.queue.after(0, () => node.start())
  await until(stage, () => (node.open === undefined ? 'the stateless node is not open' : ''))
  return node
}

export function partitionIn(store: Metastore, shard: number, first = 0): TopicPartition {
  for (let partition = first; ; partition++) {
    if (store.shardOf({ topicId: TOPIC, partition }) === shard) return { topicId: TOPIC, partition }
  }
}

/** Writes values of the given size at once, until they amount to `bytes`. */
export function burst(shard: number, bytes: number, valueBytes: number): Work {
  return store => {
    const [tp, value] = [partitionIn(store, shard), new Uint8Array(valueBytes)]
    const keys = Array.from({ length: Math.ceil(bytes / valueBytes) }, (_, i) => `bulk ${i}`)
    const records = store.records(KIND)
    const writes = keys.map(key => records.put(tp, key, value))
    // The comparison of replicas at the end then has little to read.
    return Promise.all([...writes, ...keys.map(key => records.delete(tp, key))])
  }
}

/** One call for each way that a call can take between the members, apart from fetches(). */
export function everyCall(shard: number): Record<string, Work> {
  let keys = 0
  return {
    'reads and writes': async store => {
      const [tp, records, key] = [partitionIn(store, shard), store.records(KIND), `key ${keys++}`]
      await records.put(tp, key, Uint8Array.of(1))
      const [linearizable, leader] = await Promise.all([
        records.get(tp, key),
        records.get(tp, key, { consistency: 'leader' }),
        records.get(tp, key, { consistency: 'stale' }),
      ])
      const [before, , after] = await Promise.all([
        records.get(tp, key),
        records.delete(tp, key),
        records.get(tp, key),
      ])
      assert.deepEqual(
        [linearizable, leader, before, after].map(value => value?.[0]),
        [1, 1, 1, undefined],
      )
    },
    readBarrier: store => store.readBarrier([partitionIn(store, shard)]),
    'flush, compact and shipTail': store =>
      Promise.all([store.flush({ shard }), store.compact({ shard }), store.shipTail({ shard })]),
  }
}

/** Appends to a new log, and fetches from it as a broker does: at once, and after each kind of wait. */
export function fetches({ registrants, settings }: Stage, shard: number): Work {
  return async store => {
    const topicPartition = partitionIn(store, shard, 1000 * store.nodeId)
    const ids = await store.preregisterObjects(topicPartition, 3)
    for (const id of ids) registrants.accept(shard, id)
    const append = (offset: number) => store.append(requestOf(ids[offset], [{ topicPartition }]))
    const expect = async (offset: number, wait: FetchOptions): Promise<void> => {
      const options = { ...wait, awaitWrites: false, partial: true }
      const both = [1, 2].map(() => store.planFetch([{ topicPartition, offset }], options))
      assert.deepEqual((await Promise.all(both)).flatMap(basesOf), [[offset], [offset]])
    }
    await append(0)
    await expect(0, { waitMs: 500 })
    await Promise.all([expect(1, { waitMs: 3_600_000 }), append(1)])
    // This append is too small to end the wait, so only the last read finds it.
    const timeoutMs = settings.electionTimeoutMs
    const appending = sleep(2 * timeoutMs).then(() => append(2))
    await Promise.all([expect(2, { waitMs: 5 * timeoutMs, minBytes: 1000 }), appending])
  }
}
