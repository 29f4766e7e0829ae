/** A topic of a soak, with its only producer and a reader that checks all that is stored. */
import { ERROR } from '../../src/protocol/errors.ts'
import { encodeBatch } from '../../src/testing/batches.ts'
import type { StoredRecord } from '../../src/testing/types.ts'
import { ACKNOWLEDGE } from '../chaos/workload.ts'
import { eventually, TopicClient } from '../history/topic-client.ts'
import { decodeFetched, setProducer } from '../history/wire-clients.ts'
import { Ledger, RECORDS_A_BATCH, type Removal } from './ledger.ts'

const TIMEOUT_MS = 60_000
const READER = 'a reader from the start'

export interface SoakPlan extends Removal {
  readonly name: string
  readonly partitions: number
  readonly acknowledge: 'bucket' | 'log'
}

function configsOf(plan: SoakPlan): Record<string, string> {
  const { acknowledge, retentionBytes = -1, retentionMs = -1, keyDistance } = plan
  const removal =
    keyDistance === undefined
      ? { 'retention.bytes': `${retentionBytes}`, 'retention.ms': `${retentionMs}` }
      : {
          ...{ 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.2' },
          ...{ 'segment.ms': '10000', 'delete.retention.ms': '10000' },
        }
  return { [ACKNOWLEDGE]: acknowledge, ...removal }
}

export class SoakTopic implements Disposable {
  readonly name: string
  /** By partition. */
  readonly ledgers: readonly Ledger[]
  readonly client: TopicClient
  topicId = ''
  readonly #plan: SoakPlan
  readonly #signal: AbortSignal
  #producerId = -1

  /** @param signal ends all calls under way */
  constructor(address: string, plan: SoakPlan, signal: AbortSignal) {
    this.name = plan.name
    this.#plan = plan
    this.#signal = signal
    this.client = new TopicClient([address], plan.name, plan.partitions, TIMEOUT_MS)
    this.ledgers = Array.from(
      { length: plan.partitions },
      (_, partition) => new Ledger(`${plan.name}-${partition}`, plan),
    )
  }

  async create(): Promise<void> {
    this.topicId = await this.client.create(configsOf(this.#plan))
    this.#producerId = await this.#insist('a producer id', () => this.client.newProducerId())
  }

  #insist<T>(what: string, attempt: () => Promise<T | undefined | false>): Promise<T> {
    return eventually(`${what} of ${this.name}`, () => {
      this.#signal.throwIfAborted()
      return attempt()
    })
  }

  /** Writes as much as retention or compaction will leave, so that the soak begins full. */
  async fill(): Promise<void> {
    const { retentionMs } = this.#plan
    const fillOne = async (ledger: Ledger, partition: number): Promise<void> => {
      while (ledger.sent === 0 || !ledger.mayBeGone(0)) await this.write(partition, 5)
    }
    if (retentionMs === undefined) await Promise.all(this.ledgers.map(fillOne))
  }

  /** Sends up to five batches until they are acknowledged. A partition takes one call at a time. */
  async write(partition: number, count = 1): Promise<void> {
    const ledger = this.ledgers[partition]
    const open = Array.from({ length: count }, () => this.#newBatch(ledger))
    await this.#insist('an acknowledgement', async () => {
      for (const answer of await this.client.produce(partition, open)) {
        if (answer?.errorCode !== ERROR.NONE) return false
        if (answer.baseOffset !== ledger.acknowledged) {
          throw new Error(`${ledger.name}: offset ${ledger.acknowledged} is ${answer.baseOffset}`)
        }
        ledger.acknowledged += RECORDS_A_BATCH
        open.shift()
      }
      return true
    })
  }

  #newBatch(ledger: Ledger): Buffer {
    const [baseOffset, timestamp] = [ledger.sent, Date.now()]
    const bytesOf = (text: string | null): Buffer | null =>
      text === null ? null : Buffer.from(text)
    const records = Array.from({ length: RECORDS_A_BATCH }, (_, i) => {
      const { key, value } = ledger.contentAt(baseOffset + i)
      return { key: bytesOf(key), value: bytesOf(value), headers: [], timestamp, partition: 0 }
    })
    const batch = encodeBatch(records, timestamp)
    setProducer(batch, this.#producerId, baseOffset)
    ledger.onSend(timestamp, batch.length)
    return batch
  }

  /**
   * Reads all that a partition has acknowledged.
   * @returns how many records are gone @throws Error for a lost record, or a key that is back
   */
  async audit(partition: number): Promise<number> {
    const ledger = this.ledgers[partition]
    const end = ledger.acknowledged
    const found = new Set<number>()
    for (let position = 0; position < end; ) {
      const { records, next } = await this.#fetch(partition, position)
      for (const record of records) {
        ledger.expectGone(position, record.offset, READER)
        ledger.expectRecord(record.offset, record, READER)
        position = record.offset + 1
        if (record.offset < end) found.add(record.offset)
      }
      ledger.expectGone(position, next, READER)
      position = next
    }
    for (const offset of found) {
      const tombstone = ledger.tombstoneOf(offset) ?? end
      if (tombstone >= end || found.has(tombstone)) continue
      // Compaction may have removed the value and then its tombstone while they were read.
      const { records } = await this.#fetch(partition, offset)
      if (records.at(0)?.offset !== offset) continue
      throw new Error(`${ledger.name}: offset ${offset} has outlived its tombstone at ${tombstone}`)
    }
    return end - found.size
  }

  /** Gets beyond `from`, also if retention has removed that offset. */
  #fetch(
    partition: number,
    from: number,
  ): Promise<{ records: StoredRecord<string>[]; next: number }> {
    return this.#insist(`offset ${from} in partition ${partition}`, async () => {
      const answer = await this.client.fetch(partition, from)
      const fetched = decodeFetched(from, answer?.records ?? [])
      if (answer?.errorCode === ERROR.OFFSET_OUT_OF_RANGE) {
        fetched.next = (await this.client.startOf(partition)) ?? from
      }
      return fetched.next > from && fetched
    })
  }

  [Symbol.dispose](): void {
    this.client[Symbol.dispose]()
  }
}
