/**
 * Values that differ between two brokers get the same name on both: ids, addresses, leader epochs
 * and the times of appends. A value is named after the step that has shown it first, and keeps that
 * name. Sequences see the names only, and send them in place of ids.
 */
import { createHash } from 'node:crypto'
import { crc32c } from '@node-rs/crc32'
import { BATCH_HEADER_BYTES, batchBytesAt, RecordBatch } from '../../src/protocol/record-batch.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'

/** The kind of id that a field has, in whatever message. */
const IDS: Readonly<Record<string, string>> = {
  topicId: 'id',
  memberId: 'member',
  leader: 'member',
  producerId: 'producer',
  clusterId: 'cluster',
  logDir: 'directory',
}
const NO_IDS: readonly unknown[] = [null, '', -1, NO_UUID]
const EPOCHS = ['leaderEpoch', 'currentLeaderEpoch', 'lastFetchedEpoch']
const TIMES = ['timestamp', 'logAppendTimeMs']
/** Texts for people. */
export const MESSAGES: readonly string[] = ['errorMessage', 'batchIndexErrorMessage']
/** Sequences give their records times that are further from the present. */
const PRESENT_MS = 20 * 60_000

type Struct = Readonly<Record<string, unknown>>

export class Names {
  readonly #address: string
  readonly #firstEpoch: number
  /** By kind and value. */
  readonly #names = new Map<string, unknown>()
  readonly #values = new Map<unknown, unknown>()

  /** @param firstEpoch the leader epoch of a new partition, whose name is 0 */
  constructor(address: string, firstEpoch: number) {
    this.#address = address
    this.#firstEpoch = firstEpoch
  }

  /** The request with this broker's values. An id that is no name stands for itself from now on. */
  resolve<T>(request: T): T {
    return mapFields(request, (field, value) => {
      if (EPOCHS.includes(field) && Number(value) >= 0) return Number(value) + this.#firstEpoch
      if (!(field in IDS)) return value
      if (this.#values.has(value)) return this.#values.get(value)
      this.#names.set(`${IDS[field]} ${value}`, value)
      return value
    })
  }

  /** The answer with names, and without messages. */
  rename<T>(answer: T, step: number): T {
    return mapFields(answer, (field, value, struct) => {
      if (MESSAGES.includes(field)) return null
      if (EPOCHS.includes(field)) return this.#epoch(value as number)
      if (TIMES.includes(field)) return this.#time(value as number, step)
      if (field in IDS) return this.#id(IDS[field], value, step, struct)
      if (field === 'records') return this.#batches(Buffer.concat(value as Buffer[]), step)
      if (field === 'port' && this.#address.endsWith(`:${value}`)) return 'its port'
      // Clients take both for "none".
      if (field === 'abortedTransactions') return value ?? []
      return typeof value === 'string' ? value.replace(this.#address, 'its address') : value
    })
  }

  #id(kind: string, value: unknown, step: number, struct: Struct): unknown {
    if (NO_IDS.includes(value)) return value
    const known = this.#names.get(`${kind} ${value}`)
    if (known !== undefined) return known
    // An answer may show several new topics, in any order.
    let name = `${kind} of ${kind === 'id' ? `${struct.name}, ` : ''}step ${step}`
    while (this.#values.has(name)) name += "'"
    this.#names.set(`${kind} ${value}`, name)
    this.#values.set(name, value)
    return name
  }

  #epoch(epoch: number): unknown {
    if (epoch < 0) return epoch
    return epoch < this.#firstEpoch ? `${epoch}, before the first` : epoch - this.#firstEpoch
  }

  #time(time: number, step: number): unknown {
    if (Math.abs(time - Date.now()) > PRESENT_MS) return time
    const name = this.#names.get(`time ${time}`) ?? `time of step ${step}`
    this.#names.set(`time ${time}`, name)
    return name
  }

  /** Each batch with all its bytes: by their hash, or by name. `cutBytes` are left after them. */
  #batches(bytes: Buffer, step: number): object {
    const { whole, cutBytes } = splitBatches(bytes)
    const batches = whole.map(batch => {
      const { baseOffset, lastOffset, maxTimestamp } = new RecordBatch(batch)
      const epoch = this.#epoch(batch.readInt32BE(12))
      const isSound = batch.readUInt32BE(17) === crc32c(batch.subarray(21))
      const others = Buffer.concat([batch.subarray(16, 17), batch.subarray(21, 35)])
      const hash = createHash('sha1').update(others).update(batch.subarray(43)).digest('hex')
      const content = `${batch.length} bytes ${isSound ? hash.slice(0, 12) : 'damaged'}`
      const time = this.#time(maxTimestamp, step)
      return `${baseOffset} to ${lastOffset}, epoch ${epoch}, at ${time}, ${content}`
    })
    return { batches, cutBytes }
  }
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
