/**
 * Checks that no client moves a leader. On a loaded machine leaders move without a cause, so the
 * check looks for the cause: a turn of a main thread that is long enough to miss heartbeats.
 */
import { gzipSync } from 'node:zlib'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { eventually, TopicClient } from '../history/topic-client.ts'
import type { ChaosCluster } from './cluster.ts'
import type { Counts } from './counts.ts'
import type { StoredTopic } from './storage-checks.ts'

/** Batches that are far cheaper to send than to check, in two bursts. */
function bursts(): Buffer[][] {
  const zeros = (records: number): Buffer =>
    batchBytes({
      timestamps: new Array<number>(records).fill(Date.now()),
      value: Buffer.alloc(1_000_000),
      codec: [1, gzipSync],
    })
  return [new Array<Buffer>(10).fill(zeros(90)), new Array<Buffer>(300).fill(zeros(1))]
}

/** For a cluster without faults. @returns the topic of the bursts @throws Error */
export async function expectSteadyLeaders(
  cluster: ChaosCluster,
  topic: string,
  counts: Counts,
): Promise<StoredTopic> {
  using client = new TopicClient(cluster.addresses, topic, 1, 120_000)
  const topicId = await client.create()
  const sent = bursts()
  for (const node of cluster.nodes) node.takeLongTurns()
  for (const burst of sent) {
    await eventually('a burst that is stored', async () => {
      const answers = await client.produce(0, burst)
      for (const node of cluster.nodes) {
        const [turnMs] = node.takeLongTurns()
        if (turnMs === undefined) continue
        throw new Error(`a client has held broker ${node.nodeId} for ${turnMs} ms of CPU time`)
      }
      // A slow machine may fail some.
      return answers.some(answer => answer?.errorCode === ERROR.NONE)
    })
    counts.add('bursts without a long turn')
  }
  counts.add('leaders moved by the machine in a burst', client.leaderChanges)
  return { topic, topicId, partitions: 1 }
}
