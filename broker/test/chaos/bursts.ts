/** Greedy clients. Each sends a burst of valid requests that are cheap to send and dear to serve. */
import { gzipSync } from 'node:zlib'
import { ERROR } from '../../src/protocol/errors.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import { batchBytes } from '../batches.ts'
import type { TopicClient } from '../history/topic-client.ts'
import { END, type WireClient, withClient } from '../support/wire-client.ts'

const PIPELINED = 3000
/** The entries of a wide request. With more, encoding it would hold up the run's proxies. */
const WIDTH = 50_000

export interface Burst {
  readonly name: string
  /** @returns false: the brokers have not served it, which a slow machine may cause */
  readonly send: () => Promise<boolean>
}

/** @param client of a topic with one partition */
export function burstsOf(client: TopicClient, addresses: readonly string[]): Burst[] {
  const produce = (name: string, count: number, batch: Buffer): Burst => ({
    name,
    send: async () => {
      const answers = await client.produce(0, new Array<Buffer>(count).fill(batch))
      return answers.some(answer => answer?.errorCode === ERROR.NONE)
    },
  })
  const wide = async (): Promise<boolean> => {
    for (const [i, ask] of WIDE.entries()) {
      const entries = await withClient(addresses[i], wire => ask(wire, client.topic))
      if (entries !== WIDTH) return false
    }
    return true
  }
  return [
    produce('large compressed', 10, zeros(90)),
    produce('small compressed', 300, zeros(1)),
    produce('pipelined', PIPELINED, batchBytes({ timestamps: [Date.now()] })),
    { name: 'wide', send: wide },
  ]
}

/** A batch of gzip that decodes to so many megabytes. */
function zeros(megabytes: number): Buffer {
  return batchBytes({
    timestamps: new Array<number>(megabytes).fill(Date.now()),
    value: Buffer.alloc(1_000_000),
    codec: [1, gzipSync],
  })
}

const many = <T>(entry: (i: number) => T): T[] => Array.from({ length: WIDTH }, (_, i) => entry(i))

/** One request for each broker. Each resolves with the number of entries in its answer. */
const WIDE: readonly ((wire: WireClient, topic: string) => Promise<number>)[] = [
  async (wire, topic) => {
    const { topics } = await wire.call('Metadata', 12, {
      topics: many(i => ({ name: `${topic}-${i}`, topicId: NO_UUID })),
      allowAutoTopicCreation: false,
      ...{ includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false },
    })
    return topics.length
  },
  async (wire, name) => {
    const partitions = many(partitionIndex => ({ partitionIndex, ...END }))
    const request = { replicaId: -1, isolationLevel: 0, topics: [{ name, partitions }] }
    return (await wire.call('ListOffsets', 5, request)).topics[0].partitions.length
  },
  async (wire, name) => {
    const records = [batchBytes({ timestamps: [Date.now()] })]
    const { responses } = await wire.call('Produce', 9, {
      ...{ transactionalId: null, acks: -1, timeoutMs: 120_000 },
      topicData: [{ name, partitionData: many(index => ({ index, records })) }],
    })
    return responses[0].partitionResponses.length
  },
]
