/**
 * The records of an addObjects request, which are written with the extents of their partition.
 * Each partition's rows are encoded once, in the order of their keys: the worker adds them to the
 * batch as they are, or leaves them out.
 */
import type { TopicPartition } from '../../api.ts'
import { ByteWriter, viewOf } from '../../codec/bytes.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { KeyBuilder, TP_BYTES } from '../../codec/keys.ts'
import { checkArray, checkObject } from '../base/checks.ts'
import { putRecordRows, type RecordBatchOperation, recordKind } from './record-batch.ts'
import { nameOf, putRouted, type RoutedPartition, type Router } from './router.ts'

/** Operations on records of one kind, as in RecordStore.batch(). */
export interface NewRecords {
  topicPartition: TopicPartition
  /** As in records(kind). */
  kind: string
  operations: RecordBatchOperation[]
}

/** The rows of one kind and partition, in `rows`. */
interface KindRows {
  readonly kind: string
  readonly count: number
  readonly start: number
  readonly end: number
  /** The partition's next kind, in the order of their keys. */
  next: KindRows | undefined
}

/** After a large request, more memory than this is dropped. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024
const keys = new KeyBuilder()
let rows = new ByteWriter(4096)
/** The first bytes of each kind's keys. Each partition writes itself into them. */
const prefixes = new Map<string, { readonly bytes: Uint8Array; readonly view: DataView }>()
const PREFIXES_MAX = 256

/** The next instance replaces the rows of this one. */
export class AddedRecords {
  /** The first kind of each partition, by its rank. */
  readonly #kinds: (KindRows | undefined)[]
  /** The position in `records` that is being checked. Its name is built only for an error. */
  #index = 0
  readonly #operationsField = (): string => `${this.#field}.operations`

  /**
   * @param partitions the number of those with extents; each has its rank
   * @param hasExtents whether the request has extents of a partition
   * @throws INVALID_REQUEST
   */
  constructor(
    router: Router,
    records: readonly NewRecords[],
    partitions: number,
    hasExtents: (partition: RoutedPartition) => boolean,
  ) {
    const { length } = checkArray(records, 'records')
    this.#kinds = new Array(partitions)
    rows = rows.bytes.length > KEPT_BYTES_MAX ? new ByteWriter(4096) : rows.reset()
    for (let i = 0; i < length; i++) {
      this.#index = i
      const given = records[i]
      if (typeof given !== 'object' || given === null || Array.isArray(given)) {
        checkObject(given, this.#field)
      }
      const { topicPartition } = given
      const partition =
        router.known(topicPartition) ??
        router.route(topicPartition, `${this.#field}.topicPartition`)
      if (!hasExtents(partition)) {
        throw invalidRequest(`${this.#field}: partition ${nameOf(partition)} has no extents`)
      }
      this.#add(partition, given)
    }
  }

  get #field(): string {
    return `records[${this.#index}]`
  }

  #add(partition: RoutedPartition, { kind, operations }: NewRecords): void {
    const prefix = this.#prefixOf(partition, kind)
    let before: KindRows | undefined
    let next = this.#kinds[partition.rank]
    for (; next !== undefined && comesBefore(next.kind, kind); next = next.next) before = next
    if (next?.kind === kind) {
      const name = `${kind} of ${nameOf(partition)}`
      throw invalidRequest(`${this.#field} has records of kind ${name} a second time`)
    }
    const start = rows.length
    const count = putRecordRows(rows, prefix, operations, this.#operationsField)
    const added = { kind, count, start, end: rows.length, next }
    if (before === undefined) this.#kinds[partition.rank] = added
    else before.next = added
  }

  #prefixOf(partition: RoutedPartition, kind: string): Uint8Array {
    const known = prefixes.get(kind)
    if (known !== undefined) {
      putRouted(known.view, 1, partition)
      return known.bytes
    }
    const bytes = keys.record(partition.tp, recordKind(kind, `${this.#field}.kind`))
    if (prefixes.size === PREFIXES_MAX) prefixes.clear()
    prefixes.set(kind, { bytes, view: viewOf(bytes) })
    return bytes
  }

  /**
   * Appends the rows of a shard's partitions; see add-objects-request.ts.
   * @param partitions of all shards, by their rank
   */
  put(out: ByteWriter, partitions: readonly RoutedPartition[], shard: number): void {
    const changed: RoutedPartition[] = []
    for (let rank = 0; rank < this.#kinds.length; rank++) {
      const partition = partitions[rank]
      if (partition.shard === shard && hasRows(this.#kinds[rank])) changed.push(partition)
    }
    out.varint(changed.length)
    for (const partition of changed) {
      const first = this.#kinds[partition.rank]
      let count = 0
      let sizeBytes = 0
      for (let kind = first; kind !== undefined; kind = kind.next) {
        count += kind.count
        sizeBytes += kind.end - kind.start
      }
      out.reserve(TP_BYTES)
      out.length = putRouted(out.dataView, out.length, partition)
      out.varint(count).varint(sizeBytes)
      for (let kind = first; kind !== undefined; kind = kind.next) {
        out.rawPart(rows.dataView, kind.start, kind.end - kind.start)
      }
    }
  }
}

/** The order of keys: they have a kind's length, then its ASCII bytes. */
function comesBefore(kind: string, other: string): boolean {
  return kind.length === other.length ? kind < other : kind.length < other.length
}

function hasRows(first: KindRows | undefined): boolean {
  let kind = first
  while (kind?.count === 0) kind = kind.next
  return kind !== undefined
}
