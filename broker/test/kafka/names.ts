/**
 * Values that differ between two brokers get the same name on both: ids, addresses, leader epochs
 * and the times of appends. A value is named after the step that has shown it first, and keeps that
 * name. Sequences see the names only, and send them in place of ids.
 */
import { createHash } from 'node:crypto'
import { crc32c } from '@node-rs/crc32'
import {
  BATCH_HEADER_BYTES,
  batchBytesAt,
  producerIdAt,
  putInt64,
  RecordBatch,
} from '../../src/protocol/record-batch.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import { withChecksum } from '../batches.ts'

/** The kind of id that a field has, in whatever message. */
const IDS: Readonly<Record<string, string>> = {
  topicId: 'id',
  memberId: 'member',
  leader: 'member',
  producerId: 'producer',
  v3AndBelowProducerId: 'producer',
  clusterId: 'cluster',
  logDir: 'directory',
  sessionId: 'session',
}
/** The name of a producer is this number plus its step, so that batches can carry it. */
const PRODUCER_NAMES = 7e12
const PRODUCER_ID_AT = 43
const NO_IDS: readonly unknown[] = [null, '', -1, NO_UUID]
const EPOCHS = ['leaderEpoch', 'currentLeaderEpoch', 'lastFetchedEpoch']
const TIMES = ['timestamp', 'logAppendTimeMs']
/** Two of these times may fall into one millisecond on one broker only, so they get no names. */
const MOMENTS = ['transactionStartTimeMs', 'lastTimestamp']
/** Lists of plain values whose order means nothing. */
const SETS = ['partitions', 'subscribedTopicNames', 'mechanisms', 'unknownStateFilters']
/** The nonce of all SCRAM logins. A broker adds its own to it. */
export const CLIENT_NONCE = 'nonce-of-the-client'
/** Texts for people. */
export const MESSAGES: readonly string[] = ['errorMessage', 'batchIndexErrorMessage']
/** Sequences give their records times that are further from the present. */
const PRESENT_MS = 20 * 60_000

type Struct = Readonly<Record<string, unknown>>

export class Names {
  readonly #addresses: readonly string[]
  readonly #firstEpoch: number
  /** By kind and value. */
  readonly #names = new Map<string, unknown>()
  readonly #values = new Map<unknown, unknown>()

  /** @param firstEpoch the leader epoch of a new partition, whose name is 0 */
  constructor(addresses: readonly string[], firstEpoch: number) {
    this.#addresses = addresses
    this.#firstEpoch = firstEpoch
  }

  /** The request with this broker's values. An id that is no name stands for itself from now on. */
  resolve<T>(request: T): T {
    return mapFields(request, (field, value) => {
      if (EPOCHS.includes(field) && Number(value) >= 0) return Number(value) + this.#firstEpoch
      if (field === 'records') return (value as Buffer[]).map(bytes => this.#resolveBatch(bytes))
      if (field === 'producerIdFilters') {
        return (value as number[]).map(name => this.#valueOf(IDS.producerId, name))
      }
      return field in IDS ? this.#valueOf(IDS[field], value) : value
    })
  }

  #valueOf(kind: string, name: unknown): unknown {
    if (this.#values.has(name)) return this.#values.get(name)
    this.#names.set(`${kind} ${name}`, name)
    return name
  }

  #resolveBatch(bytes: Buffer): Buffer {
    const name = bytes.length < BATCH_HEADER_BYTES ? -1 : producerIdAt(bytes, 0)
    const id = this.#valueOf(IDS.producerId, name) as number
    if (id === name) return bytes
    const copy = Buffer.from(bytes)
    putInt64(copy, PRODUCER_ID_AT, id)
    return withChecksum(copy)
  }

  /** The answer with names, and without messages. */
  rename<T>(answer: T, step: number): T {
    return mapFields(answer, (field, value, struct) => {
      if (MESSAGES.includes(field)) return null
      if (EPOCHS.includes(field)) return this.#epoch(value as number)
      if (TIMES.includes(field)) return this.#time(value as number, step)
      if (MOMENTS.includes(field)) return isPresent(value as number) ? 'the present' : value
      if (SETS.includes(field) && !(value as unknown[]).some(isStruct)) {
        return (value as unknown[]).toSorted()
      }
      if (field === 'authBytes') return tokenOf(value as Buffer)
      if (field in IDS) return this.#id(IDS[field], value, step, struct)
      if (field === 'records') return this.#batches(Buffer.concat(value as Buffer[]), step)
      if (field === 'port') {
        const listener = this.#addresses.findIndex(address => address.endsWith(`:${value}`))
        return listener < 0 ? value : `its port ${listener}`
      }
      // Clients take both for "none".
      if (field === 'abortedTransactions') return value ?? []
      if (typeof value !== 'string') return value
      return this.#addresses.reduce((text, own, i) => text.replace(own, `its address ${i}`), value)
    })
  }

  #id(kind: string, value: unknown, step: number, struct: Struct): unknown {
    if (NO_IDS.includes(value) || (kind === IDS.sessionId && value === 0)) return value
    const known = this.#names.get(`${kind} ${value}`)
    if (known !== undefined) return known
    // An answer may show several new topics, in any order.
    const text = `${kind} of ${kind === 'id' ? `${struct.name}, ` : ''}step ${step}`
    let name = kind === IDS.producerId ? PRODUCER_NAMES + step : text
    while (this.#values.has(name)) name = typeof name === 'number' ? name + 1e6 : `${name}'`
    this.#names.set(`${kind} ${value}`, name)
    this.#values.set(name, value)
    return name
  }

  #epoch(epoch: number): unknown {
    if (epoch < 0) return epoch
    return epoch < this.#firstEpoch ? `${epoch}, before the first` : epoch - this.#firstEpoch
  }

  #time(time: number, step: number): unknown {
    if (!isPresent(time)) return time
    const name = this.#names.get(`time ${time}`) ?? `time of step ${step}`
    this.#names.set(`time ${time}`, name)
    return name
  }

  /** Each batch with all its bytes: by their hash, or by name. `cutBytes` are left after them. */
  #batches(bytes: Buffer, step: number): object {
    const { whole, cutBytes } = splitBatches(bytes)
    const batches = whole.map(batch => {
      const header = new RecordBatch(batch)
      const { baseOffset, lastOffset, maxTimestamp, isControl } = header
      const epoch = this.#epoch(header.leaderEpoch)
      const moment = isPresent(maxTimestamp) ? 'the present' : maxTimestamp
      const time = isControl ? moment : this.#time(maxTimestamp, step)
      const id = this.#id(IDS.producerId, header.producerId, step, {})
      const content = `${contentOf(header)} of producer ${id} in epoch ${header.producerEpoch}`
      return `${baseOffset} to ${lastOffset}, epoch ${epoch}, at ${time}, ${content}`
    })
    return { batches, cutBytes }
  }
}

function isPresent(time: number): boolean {
  return Math.abs(time - Date.now()) <= PRESENT_MS
}

/** The bytes of a batch but its ids and times. A marker's record ends with a field of the broker. */
function contentOf({ bytes, isControl, payload }: RecordBatch): string {
  if (bytes.readUInt32BE(17) !== crc32c(bytes.subarray(21))) return `${bytes.length} bytes damaged`
  const parts = [bytes.subarray(16, 17), bytes.subarray(21, isControl ? 27 : 35)]
  parts.push(bytes.subarray(PRODUCER_ID_AT + 8, isControl ? -5 : undefined))
  const hash = createHash('sha1').update(Buffer.concat(parts)).digest('hex').slice(0, 12)
  // The type of a marker is the last byte of its key.
  const kind = isControl ? ` ${payload[8] === 0 ? 'abort' : 'commit'} marker` : ''
  return `${bytes.length} bytes ${hash}${kind}`
}

/** A message of SCRAM without the broker's nonce, and with the length of its signature. */
function tokenOf(bytes: Buffer): string {
  return String(bytes)
    .replace(new RegExp(`^r=${CLIENT_NONCE}[^,]+`), 'r=both nonces')
    .replace(/^v=.*/, signature => `a signature of ${signature.length} characters`)
}

export function splitBatches(bytes: Buffer): { whole: Buffer[]; cutBytes: number } {
  const whole: Buffer[] = []
  let rest = bytes
  while (rest.length >= BATCH_HEADER_BYTES && rest.length >= batchBytesAt(rest, 0)) {
    whole.push(rest.subarray(0, batchBytesAt(rest, 0)))
    rest = rest.subarray(batchBytesAt(rest, 0))
  }
  return { whole, cutBytes: rest.length }
}

export function isStruct(value: unknown): value is Struct {
  const isObject = typeof value === 'object' && value !== null
  return isObject && !Array.isArray(value) && !(value instanceof Uint8Array)
}

/** A copy in which each field is mapped, the inner ones first. */
function mapFields<T>(
  value: T,
  map: (field: string, value: unknown, struct: Struct) => unknown,
): T {
  if (Array.isArray(value)) return value.map(item => mapFields(item, map)) as T
  if (!isStruct(value)) return value
  const entries = Object.entries(value)
  return Object.fromEntries(
    entries.map(([field, inner]) => [field, map(field, mapFields(inner, map), value)]),
  ) as T
}
