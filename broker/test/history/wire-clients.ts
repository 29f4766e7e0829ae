/**
 * Clients that send the requests themselves, and tell their operations as events. Unlike real
 * clients they see each error code, and can ask a broker that is not in charge.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { batchesOf } from '../../src/log/producers/stored-batches.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { decodeBatch, encodeBatch } from '../../src/testing/batches.ts'
import type { StoredRecord } from '../../src/testing/types.ts'
import { withChecksum } from '../batches.ts'
import { type Log, now, type OnEvent, type Outcome, type ReadRecord, type Send } from './events.ts'
import { PATIENCE_MS } from './patience.ts'
import { AGAIN_MS, eventually, type TopicClient } from './topic-client.ts'

const RECORDS_A_BATCH = 2
/** Places in the header of a batch. */
const [ATTRIBUTES_AT, PRODUCER_ID_AT, EPOCH_AT, SEQUENCE_AT] = [21, 43, 51, 53]
const [IS_TRANSACTIONAL, IS_CONTROL] = [0x10, 0x20]
/** After any other error of Produce, nothing was written. */
const UNSURE: readonly number[] = [ERROR.REQUEST_TIMED_OUT, ERROR.UNKNOWN_SERVER_ERROR]
/** After any other error of OffsetCommit, the offset may have been written. */
const REFUSED_COMMITS: readonly number[] = [
  ERROR.ILLEGAL_GENERATION,
  ERROR.UNKNOWN_MEMBER_ID,
  ERROR.REBALANCE_IN_PROGRESS,
]

/** A tombstone has no value that could name it, so it has this header. */
const NAME_HEADER = 'name'

/** A record's key, and whether it deletes that key. */
export type Keyed = Required<Pick<Send, 'key' | 'isTombstone'>>
export type NextKey = () => Keyed

interface Batch {
  /** Of its first record, among all of the producer. */
  readonly sequence: number
  readonly records: readonly Pick<Send, 'value' | 'key' | 'isTombstone'>[]
  readonly bytes: Buffer
}

export class WireProducer {
  /** Each record with a value gets a header of this size. */
  paddingBytes = 0
  readonly #client: TopicClient
  readonly #onEvent: OnEvent
  readonly #name: string
  readonly #mode: 'idempotent' | 'once'
  readonly #nextKey: NextKey | undefined
  /** The next sequence in each partition, as Kafka counts them. */
  readonly #sequences: number[]
  #producerId: number | undefined
  #sent = 0

  /** @param nextKey default: records have no keys */
  constructor(
    client: TopicClient,
    onEvent: OnEvent,
    name: string,
    mode: 'idempotent' | 'once',
    nextKey?: NextKey,
  ) {
    this.#nextKey = nextKey
    this.#client = client
    this.#onEvent = onEvent
    this.#name = name
    this.#mode = mode
    this.#sequences = new Array(client.partitions).fill(0)
  }

  /**
   * Sends up to five batches at once. An idempotent producer repeats them until they are
   * acknowledged, or until the signal ends its work for good.
   */
  async step(partition: number, count: number, signal?: AbortSignal): Promise<void> {
    const isIdempotent = this.#mode === 'idempotent'
    if (isIdempotent) {
      this.#producerId ??= await this.#client.newProducerId()
      if (this.#producerId === undefined) return
    }
    const start = now()
    let open = Array.from({ length: count }, () => this.#newBatch(partition))
    while (open.length > 0) {
      const bytes = open.map(batch => batch.bytes)
      const answers = await this.#client.produce(partition, bytes)
      const again: Batch[] = []
      for (const [i, batch] of open.entries()) {
        const { errorCode = ERROR.REQUEST_TIMED_OUT, baseOffset = -1 } = answers[i] ?? {}
        const isRefused = !isIdempotent && !UNSURE.includes(errorCode)
        if (errorCode === ERROR.NONE) this.#tell(partition, batch, start, 'done', baseOffset)
        else if (isIdempotent && !signal?.aborted) again.push(batch)
        else this.#tell(partition, batch, start, isRefused ? 'failed' : 'unknown')
      }
      open = again
      if (open.length > 0) await sleep(AGAIN_MS)
    }
  }

  #newBatch(partition: number): Batch {
    const sequence = this.#sent
    const drafts = Array.from({ length: RECORDS_A_BATCH }, () => ({
      name: `${this.#name} ${this.#sent++}`,
      keyed: this.#nextKey?.(),
    }))
    const { bytes, records } = batchOf(drafts, this.paddingBytes)
    if (this.#producerId !== undefined) {
      setProducer(bytes, this.#producerId, this.#sequences[partition])
      this.#sequences[partition] += RECORDS_A_BATCH
    }
    return { sequence, records, bytes }
  }

  #tell(partition: number, batch: Batch, start: number, outcome: Outcome, offset?: number): void {
    const [client, mode, end] = [this.#name, this.#mode, now()]
    for (const [i, record] of batch.records.entries()) {
      const send = { client, mode, partition, sequence: batch.sequence + i, ...record, outcome }
      const place = offset === undefined ? {} : { offset: offset + i }
      this.#onEvent({ type: 'send', ...send, ...place, start, end })
    }
  }
}

/** A batch without a producer, and its records as the history names them. */
export function batchOf(
  drafts: readonly { name: string; keyed: Keyed | undefined }[],
  paddingBytes = 0,
): Omit<Batch, 'sequence'> {
  const padding =
    paddingBytes > 0 ? [[Buffer.from('padding'), Buffer.alloc(paddingBytes)] as const] : []
  const bytes = encodeBatch(
    drafts.map(({ name, keyed }) => ({
      key: keyed === undefined ? null : Buffer.from(keyed.key),
      value: keyed?.isTombstone ? null : Buffer.from(name),
      headers: keyed?.isTombstone
        ? [[Buffer.from(NAME_HEADER), Buffer.from(name)] as const]
        : padding,
      ...{ partition: undefined, timestamp: undefined },
    })),
    Date.now(),
  )
  const records = drafts.map(({ name, keyed }) => ({
    value: textOf(name, keyed?.key ?? null, keyed?.isTombstone ?? false),
    ...keyed,
  }))
  return { records, bytes }
}

/** Makes a batch one of an idempotent producer. @param epoch makes it one of a transaction */
export function setProducer(
  batch: Buffer,
  producerId: number,
  baseSequence: number,
  epoch?: number,
): void {
  if (epoch !== undefined) batch.writeInt16BE(IS_TRANSACTIONAL, ATTRIBUTES_AT)
  batch.writeBigInt64BE(BigInt(producerId), PRODUCER_ID_AT)
  batch.writeInt16BE(epoch ?? 0, EPOCH_AT)
  batch.writeInt32BE(baseSequence, SEQUENCE_AT)
  withChecksum(batch)
}

/** A record as the history names it: with its key, so that a changed key is noticed too. */
function textOf(name: string, key: string | null, isTombstone: boolean): string {
  return key === null ? name : `${name} ${isTombstone ? 'deletes' : 'sets'} ${key}`
}

/** The only consumer of a group. Told that its offset is out of range, it begins again. */
export class WireConsumer {
  readonly #client: TopicClient
  readonly #onEvent: OnEvent
  readonly #group: string
  readonly #positions: number[]

  constructor(client: TopicClient, onEvent: OnEvent, group: string) {
    this.#client = client
    this.#onEvent = onEvent
    this.#group = group
    this.#positions = new Array(client.partitions).fill(0)
  }

  async poll(partition: number): Promise<readonly ReadRecord[]> {
    const [group, start] = [this.#group, now()]
    const answer = await this.#client.fetch(partition, this.#positions[partition])
    if (answer?.errorCode === ERROR.OFFSET_OUT_OF_RANGE) this.#positions[partition] = 0
    if (answer?.errorCode !== ERROR.NONE) return []
    const { records, next } = recordsFrom(this.#positions[partition], answer.records)
    this.#positions[partition] = next
    if (records.length === 0) return []
    this.#onEvent({ type: 'poll', client: 'wire', group, partition, records, start, end: now() })
    return records
  }

  async commit(partition: number): Promise<void> {
    const [group, offset, start] = [this.#group, this.#positions[partition], now()]
    const code = (await this.#client.commit(group, partition, offset)) ?? ERROR.REQUEST_TIMED_OUT
    const failure = REFUSED_COMMITS.includes(code) ? 'failed' : 'unknown'
    const outcome = code === ERROR.NONE ? 'done' : failure
    const commit = { client: 'wire', group, partition, offset, start, end: now() }
    this.#onEvent({ type: 'commit', ...commit, outcome })
  }
}

/** Asks one broker, in charge or not, for what makes consumers jump. It may refuse, but not err. */
export class WireProbe {
  readonly #client: TopicClient
  readonly #onEvent: OnEvent
  readonly #address: string
  #isSilent = false

  constructor(client: TopicClient, onEvent: OnEvent, address: string) {
    this.#client = client
    this.#onEvent = onEvent
    this.#address = address
  }

  /**
   * A broker that has not answered may wake from a pause, and still take itself for a leader for a
   * moment. So it is asked about all partitions, and first what it can answer without the others.
   * @param knownEnds for each partition, the offset after a record that was acknowledged
   */
  async step(partition: number, group: string, knownEnds: readonly number[]): Promise<void> {
    const [at, start] = [this.#address, now()]
    const told = (about: number) => ({
      client: `probe of ${at}`,
      partition: about,
      start,
      end: now(),
    })
    const fetchAtEnd = async (about: number): Promise<void> => {
      const knownEnd = knownEnds[about]
      const answer = await this.#client.fetch(about, knownEnd, at)
      this.#isSilent = answer === undefined
      if (answer?.errorCode !== ERROR.OFFSET_OUT_OF_RANGE) return
      this.#onEvent({ type: 'end', ...told(about), offset: knownEnd - 1 })
    }
    const askForEnd = async (): Promise<void> => {
      const offset = await this.#client.endOf(partition, at)
      if (offset !== undefined) this.#onEvent({ type: 'end', ...told(partition), offset })
    }
    const askForCommitted = async (): Promise<void> => {
      const offset = await this.#client.committed(group, partition, at)
      if (offset === undefined) return
      this.#onEvent({ type: 'committed', ...told(partition), group, offset })
    }
    const fetched = this.#isSilent ? [...knownEnds.keys()] : [partition]
    await Promise.all([...fetched.map(fetchAtEnd), askForEnd(), askForCommitted()])
  }
}

/** Reads all partitions to their ends. @param patienceMs a read that is stuck so long gives up */
export function readLogs(client: TopicClient, patienceMs = PATIENCE_MS): Promise<Log[]> {
  const readLog = async (partition: number): Promise<Log> => {
    const start = now()
    const what = `the end of ${client.topic}-${partition}`
    const endOffset = await eventually(what, () => client.endOf(partition))
    const records: ReadRecord[] = []
    let [reachedOffset, deadline] = [0, now() + patienceMs]
    while (reachedOffset < endOffset && now() < deadline) {
      const answer = await client.fetch(partition, reachedOffset)
      const found = recordsFrom(reachedOffset, answer?.records ?? [])
      for (const record of found.records) records.push(record)
      if (found.next === reachedOffset) await sleep(AGAIN_MS)
      else [reachedOffset, deadline] = [found.next, now() + patienceMs]
    }
    const log = { partition, records, endOffset, reachedOffset, start, end: now() }
    return { type: 'log', client: 'the last reader', ...log }
  }
  return Promise.all(Array.from({ length: client.partitions }, (_, i) => readLog(i)))
}

/**
 * Reads a compacted topic until two reads are equal. One slow read may get a value, and come too
 * late for its tombstone; Kafka allows that after delete.retention.ms.
 */
export async function readSteadyLogs(client: TopicClient, patienceMs?: number): Promise<Log[]> {
  let before: Log[] = []
  return await eventually(`the end of the compaction of ${client.topic}`, async () => {
    const logs = await readLogs(client, patienceMs)
    const isSteady = logs.every((log, i) => isDeepStrictEqual(log.records, before.at(i)?.records))
    before = logs
    return isSteady && logs
  })
}

/** The records of an answer to Fetch as the history names them. */
export function recordsFrom(
  from: number,
  pieces: readonly Uint8Array[],
): { records: ReadRecord[]; next: number } {
  const { records, next } = decodeFetched(from, pieces)
  const read = records.map(({ offset, key, value, headers }): ReadRecord => {
    return [offset, textOf(value ?? `${headers[NAME_HEADER]}`, key, value === null)]
  })
  return { records: read, next }
}

/** The records of an answer to Fetch from an offset on, and the offset after its batches. */
export function decodeFetched(
  from: number,
  pieces: readonly Uint8Array[],
): { records: StoredRecord<string>[]; next: number } {
  const records: StoredRecord<string>[] = []
  let next = from
  for (const batch of batchesOf(Buffer.concat(pieces))) {
    next = Math.max(next, batch.lastOffset + 1)
    if ((batch.bytes.readInt16BE(ATTRIBUTES_AT) & IS_CONTROL) !== 0) continue
    for (const record of decodeBatch(batch, 0, 2 ** 30, bytes => bytes.toString())) {
      if (record.offset >= from) records.push(record)
    }
  }
  return { records, next }
}
