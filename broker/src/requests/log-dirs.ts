/** DescribeLogDirs: the sizes of the partitions that this broker leads or is a replica of. */

import { MetastoreError, type TopicPartition } from 'waymark'
import { inSlices } from '../base/in-slices.ts'
import { Replicas } from '../cluster/replicas.ts'
import { ERROR } from '../protocol/errors.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { BrokerContext } from './context.ts'
import { refreshed } from './current-topics.ts'

/** The bucket is shown as one directory. */
const LOG_DIR = 'bucket'
const UNKNOWN_SIZE = -1

export const describeLogDirs: Api<'DescribeLogDirs'> = {
  rights: async access => {
    const denial = access.cluster('DESCRIBE')
    // Before version 3, clients know this refusal by an answer without directories.
    return denial ? { ...access.refusal(denial), results: [] } : await access.handle()
  },
  // The first versions have error codes only for directories.
  refuse: (_, failure, { version }) => ({ ...failure, results: version < 3 ? [failure] : [] }),
  subjects: { topic: request => request.topics },
  steps: NO_STEPS,
  async handle(broker, request) {
    const { topics, store, nodeId } = broker
    const asked =
      request.topics === null
        ? undefined
        : new Map(request.topics.map(({ topic, partitions }) => [topic, new Set(partitions)]))
    // The client may have heard of a topic or of its replicas from another broker.
    await refreshed(broker)
    const replicas = new Replicas(broker)
    const found = []
    for (const topic of topics.all()) {
      const { name, topicId } = topic
      if (asked !== undefined && !asked.has(name)) continue
      const shards = store.shardsOfTopic(topicId, topic.partitions)
      const isHere = (partition: number, shard: number): boolean =>
        store.leaderOf(shard)?.nodeId === nodeId ||
        replicas.of(topic, partition, shard).includes(nodeId)
      const wanted = [...shards.keys()].filter(
        i => asked?.get(name)?.has(i) !== false && isHere(i, shards[i]),
      )
      const partitions = await inSlices(wanted, async partition => {
        const partitionSize = await sizeOf(broker, { topicId, partition }, shards[partition])
        return { partitionIndex: partition, partitionSize, offsetLag: 0, isFutureKey: false }
      })
      if (partitions.length > 0) found.push({ name, partitions })
    }
    const unknown = { totalBytes: UNKNOWN_SIZE, usableBytes: UNKNOWN_SIZE }
    const result = { errorCode: ERROR.NONE, logDir: LOG_DIR, topics: found, ...unknown }
    return { throttleTimeMs: 0, errorCode: ERROR.NONE, results: [result] }
  },
}

async function sizeOf(
  { store, source }: BrokerContext,
  partition: TopicPartition,
  shard: number,
): Promise<number> {
  // Each read would wait for an election.
  if (source === undefined && store.leaderOf(shard) === undefined) return UNKNOWN_SIZE
  try {
    return (await (source?.store ?? store).getSize(partition)).sizeBytes
  } catch (error) {
    if (!(error instanceof MetastoreError)) throw error
    return error.code === 'MISSING_PARTITION' ? 0 : UNKNOWN_SIZE
  }
}
