/** Loads that would fill a broker's memory if nothing limited them. The bench and tests run them. */
import { defaultConnections } from '../../src/memory/shares.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../../test/batches.ts'
import { createTopic, until, WireClient, withClient } from '../../test/support/wire-client.ts'
import { check, fetchBatches, produceBatch, withSequence } from '../../test/support/wire-records.ts'
import type { BrokerProcess } from '../brokers/broker-process.ts'

const KIB = 1024
const MIB = 1024 * KIB
const TOPIC = 'flooded'
const PARTITIONS = 64
const IN_FLIGHT = 8

/** The resident memory that a broker with this limit may reach, by docs/broker/options.md. */
export function residentBytesMax(memoryBytesMax: number): number {
  return 1.5 * memoryBytesMax + (Number.parseInt(process.versions.node, 10) >= 24 ? 350e6 : 250e6)
}

/** The use and the limit of each share, by its name in the metrics. */
export type Shares = Record<string, { usedBytes: number; bytesMax: number }>

/** Each load returns the shares as they were at its height. Run producers() first. */
export class MemoryLoads {
  readonly #broker: BrokerProcess
  readonly #bytes: number
  readonly #connectionsMax: number
  readonly #large = batchBytes({ value: Buffer.alloc(1_000_000, 'a'), timestamps: [Date.now()] })
  readonly #tiny = batchBytes({ timestamps: [Date.now()] })

  /** @param sizeBytes the loads grow with it; at the broker's limit they exceed each share */
  constructor(broker: BrokerProcess, memoryBytesMax: number, sizeBytes: number) {
    this.#connectionsMax = defaultConnections(memoryBytesMax)
    this.#broker = broker
    this.#bytes = sizeBytes
  }

  /** Batches of 1 MB on 64 connections. They fill the tail cache, and leave a backlog. */
  async producers(): Promise<Shares> {
    await createTopic(this.#broker.address, TOPIC, PARTITIONS)
    const batches = Math.ceil((0.6 * this.#bytes) / MIB / PARTITIONS)
    return await this.#withClients(PARTITIONS, async clients => {
      const produce = async (client: WireClient, partition: number): Promise<void> => {
        const answers = times(batches, () => produceBatch(client, TOPIC, partition, this.#large))
        for (const { errorCode } of await Promise.all(answers)) check(errorCode)
      }
      await Promise.all(clients.map(produce))
    })
  }

  /** Consumers ask for the whole backlog and read no answer. Another one gets its records. */
  stalledConsumers(): Promise<Shares> {
    const fetchAll = (client: WireClient): Promise<unknown[][]> =>
      fetchBatches(client, TOPIC, new Array<number>(PARTITIONS).fill(0))
    return this.#withClients(this.#count(200, 8 * MIB, 4), async clients => {
      for (const client of clients) {
        client.stall()
        abandon(fetchAll(client))
      }
      const [batches] = await withClient(this.#broker.address, fetchAll)
      if (batches.length === 0) throw new Error('a consumer has got no records')
    })
  }

  /** Tiny batches, each of a new idempotent producer. */
  producerIds(): Promise<Shares> {
    const requests = Math.ceil(this.#bytes / (16 * KIB) / PARTITIONS / IN_FLIGHT)
    let producerId = 0
    const produce = async (client: WireClient): Promise<void> => {
      for (let i = 0; i < requests; i++) {
        const partitionData = times(PARTITIONS, index => {
          return { index, records: [withSequence(this.#tiny, producerId++, 0)] }
        })
        const { responses } = await client.call('Produce', 9, {
          ...{ transactionalId: null, acks: -1, timeoutMs: 30_000 },
          topicData: [{ name: TOPIC, partitionData }],
        })
        for (const { errorCode } of responses[0].partitionResponses) check(errorCode)
      }
    }
    return this.#withClients(IN_FLIGHT, clients => Promise.all(clients.map(produce)))
  }

  /** Each member makes a group of its own, with 100 KiB of metadata, until the broker refuses. */
  groups(): Promise<Shares> {
    const protocols = [{ name: 'range', metadata: Buffer.alloc(100 * KIB) }]
    let count = 0
    const join = async (client: WireClient): Promise<void> => {
      while (count * 100 * KIB < this.#bytes / 4) {
        const { errorCode } = await client.call('JoinGroup', 3, {
          ...{ groupId: `group ${count++}`, memberId: '', groupInstanceId: null, reason: null },
          ...{ sessionTimeoutMs: 600_000, rebalanceTimeoutMs: 600_000 },
          ...{ protocolType: 'consumer', protocols },
        })
        if (errorCode !== ERROR.COORDINATOR_NOT_AVAILABLE) check(errorCode)
      }
    }
    return this.#withClients(IN_FLIGHT, clients => Promise.all(clients.map(join)))
  }

  /** Each connection sends 60 KiB of a request, Produce or JoinGroup, and never the rest. */
  connections(): Promise<Shares> {
    const begun = [0, 11].map(api => {
      const bytes = Buffer.alloc(60 * KIB)
      bytes.writeInt32BE(64 * KIB)
      bytes.writeInt16BE(api, 4)
      return bytes
    })
    return this.#withClients(
      this.#count(Math.min(8000, 0.9 * this.#connectionsMax), 64 * KIB, 2),
      async clients => {
        for (const [i, client] of clients.entries()) client.stall(begun[i % 2])
        // Unfinished requests cannot fill a share.
        await this.#untilFull('produce', clients.length * 30 * KIB, 1 / 4)
        await this.#untilFull('requests', clients.length * 30 * KIB, 1 / 4)
      },
    )
  }

  /**
   * Producers send on while the bucket takes nothing: first tiny requests, then large ones. A
   * consumer still gets the newest records. The broker has to be killed afterwards.
   */
  async stoppedBucket(): Promise<Shares> {
    const { address } = this.#broker
    await createTopic(address, 'read', 1)
    await withClient(address, client => produceBatch(client, 'read', 0, this.#tiny))
    await this.#broker.stopBucket()
    const tiny = Math.ceil(this.#bytes / (64 * KIB) / PARTITIONS)
    const large = Math.ceil(this.#bytes / MIB / PARTITIONS)
    return await this.#withClients(PARTITIONS, async clients => {
      for (const [partition, client] of clients.entries()) {
        for (let i = 0; i < tiny + large; i++) {
          abandon(produceBatch(client, TOPIC, partition, i < tiny ? this.#tiny : this.#large))
        }
      }
      await this.#untilFull('produce', this.#bytes)
      const [batches] = await withClient(address, client => fetchBatches(client, 'read', [0]))
      if (batches.length !== 1) throw new Error('a consumer has not got the newest record')
    })
  }

  /** One connection for each `bytesEach` of the load's size, within bounds. */
  #count(most: number, bytesEach: number, least: number): number {
    return Math.max(least, Math.floor(Math.min(most, this.#bytes / bytesEach)))
  }

  async #withClients(
    count: number,
    load: (clients: readonly WireClient[]) => Promise<unknown>,
  ): Promise<Shares> {
    const clients: WireClient[] = []
    try {
      // More at once would overflow the queue of the listener.
      while (clients.length < count) {
        const more = Math.min(200, count - clients.length)
        const connect = (): Promise<WireClient> => WireClient.connect(this.#broker.address)
        clients.push(...(await Promise.all(times(more, connect))))
        await withClient(this.#broker.address, client => client.call('ApiVersions', 0, NO_NAME))
      }
      await load(clients)
      return await this.#shares()
    } finally {
      for (const client of clients) client.close()
    }
  }

  /** @param sentBytes a small load fills a share only so far */
  #untilFull(share: string, sentBytes: number, part = 1): Promise<void> {
    return until(`the memory for ${share} is full`, async () => {
      const { usedBytes, bytesMax } = (await this.#shares())[share]
      return usedBytes >= Math.min(part * bytesMax, sentBytes)
    })
  }

  async #shares(): Promise<Shares> {
    const shares: Shares = {}
    const lines = /^waymark_broker_memory_(max_)?bytes\{share="(\w+)"\} (.*)$/gm
    for (const [, isMax, name, value] of (await this.#broker.metrics()).matchAll(lines)) {
      shares[name] ??= { usedBytes: 0, bytesMax: 0 }
      shares[name][isMax ? 'bytesMax' : 'usedBytes'] = Number(value)
    }
    return shares
  }
}

const NO_NAME = { clientSoftwareName: '', clientSoftwareVersion: '' }

function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i))
}

function abandon(call: Promise<unknown>): void {
  // The call fails when its connection is closed at the end of the load.
  call.catch(() => {})
}
