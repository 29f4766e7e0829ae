/**
 * Knows the records and objects that Waymark's broker and LeaderlessLog write without any client:
 * at a start, by a timer, or to finish a restore. Their formats are in docs/inside/broker.md.
 */
import { objectKey } from '../../codec/bucket/bucket-layout.ts'
import type { ClusterFile } from '../../codec/bucket/cluster-file.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import { hasPrefix, keyId, ROW_TYPE, TP_BYTES } from '../../codec/keys.ts'
import { murmur2 } from '../../codec/murmur2.ts'
import type { ObjectRow } from '../../codec/rows.ts'
import { formatUuid, uuidBytes } from '../../codec/uuid.ts'
import type { IoRunner } from '../threads/io-pool.ts'
import { ShardRows } from './shard-rows.ts'
import { bucketFile, type Row } from './stored-rows.ts'

/** The partition with the broker's topics and users. */
const REGISTRY = Buffer.concat([uuidBytes('b7d4c2a0-6f1e-4d39-9a53-2e8c71f0a5d6'), Buffer.alloc(4)])
const KIND_AT = 1 + TP_BYTES + 1

// These three match a record as `kind:key`.
const LEADERLESS_MARK = /^waymark-leaderless:/
/** A client that changes such a record also writes an object, an offset or another record. */
const BROKER_ROUTINE = new RegExp(
  [
    '^(run|upkeep|producers|producer-ids|transactions|notices):',
    '^pending:end$',
    '^groups:(?!offset/)',
    '^topics:((version|level|owner|grace|decoy)$|(node|change|used)/)',
  ].join('|'),
)
/** The broker deletes these when they have expired, are uploaded, or their topic is removed. */
const BROKER_DELETES = /^(groups:|pending:|topics:topic\/)/

/** Positions in a record batch of Kafka. A marker is a control batch with one record. */
const BATCH = { attributes: 22, maxTimestamp: 35, producerId: 43, outcome: 68 } as const
const CONTROL_BIT = 0x20
const MARKER_BYTES = 78
/** A restore puts at most so many gaps into an object. */
const MARKERS_MAX = 1000
/** A broker's restore is assumed to end so soon after it has created its cluster. */
const RESTORE_MS = 10 * 60_000

/** Of one cluster. Each call may throw as ShardRows does. */
export class Housekeeping {
  readonly #io: IoRunner
  readonly #cluster: ClusterFile
  #isOfBroker: boolean | undefined

  constructor(io: IoRunner, cluster: ClusterFile) {
    this.#io = io
    this.#cluster = cluster
  }

  /** Another program may use the names of the broker's kinds for its clients' data. */
  async isOfBroker(): Promise<boolean> {
    if (this.#isOfBroker !== undefined) return this.#isOfBroker
    const { shards } = this.#cluster
    const rows = await ShardRows.of(this.#io, shards[murmur2(REGISTRY) % shards.length])
    const prefix = Uint8Array.of(ROW_TYPE.record, ...REGISTRY)
    const first = await rows.seek(prefix)
    this.#isOfBroker = first !== undefined && hasPrefix(first.key, prefix)
    return this.#isOfBroker
  }

  async hasWritten({ key, value }: Row): Promise<boolean> {
    const text = Buffer.from(key).toString('latin1', KIND_AT)
    const kindLength = key[KIND_AT - 1]
    const name = `${text.slice(0, kindLength)}:${text.slice(kindLength)}`
    if (LEADERLESS_MARK.test(name)) return true
    const isRoutine = BROKER_ROUTINE.test(name) || (value === null && BROKER_DELETES.test(name))
    return isRoutine && (await this.isOfBroker())
  }

  /**
   * Whether an appended object has only gaps and aborts, or is a restore's copy of the
   * log-acknowledged batches that it has inherited.
   * @param isYounger the cluster was made after the fork, so the other one lacks its restore's work
   */
  async hasMadeObject(
    key: Uint8Array,
    { totalDataBytes: bytes }: ObjectRow,
    isYounger: boolean,
  ): Promise<boolean> {
    const id = Buffer.from(keyId(key))
    const { createdAt } = this.#cluster
    const age = id.readUIntBE(0, 6) - createdAt
    const mayBeCopy = isYounger && age >= 0 && age < RESTORE_MS
    const mayBeMarkers = bytes % MARKER_BYTES === 0 && bytes <= MARKERS_MAX * MARKER_BYTES
    if (bytes < BATCH.producerId || !(mayBeCopy || mayBeMarkers)) return false
    if (!(await this.isOfBroker())) return false
    const start = await this.#readStart(formatUuid(id), mayBeMarkers ? bytes : BATCH.producerId)
    if (start === undefined) return false
    if (mayBeMarkers && hasOnlyAbortsAndGaps(start)) return true
    const time = Number(start.readBigInt64BE(BATCH.maxTimestamp))
    return mayBeCopy && time > 0 && time < createdAt
  }

  /** Undefined if the bucket lacks these bytes. */
  async #readStart(objectId: string, length: number): Promise<Buffer | undefined> {
    try {
      return Buffer.from(await bucketFile(this.#io, objectKey(objectId), length).read(0, length))
    } catch (error) {
      if ((error as MetastoreError).code === 'OUT_OF_RANGE') return undefined
      throw error
    }
  }
}

/** A gap is a commit marker without a producer. */
function hasOnlyAbortsAndGaps(batches: Buffer): boolean {
  for (let at = 0; at < batches.length; at += MARKER_BYTES) {
    if ((batches[at + BATCH.attributes] & CONTROL_BIT) === 0) return false
    const isCommit = batches.readInt16BE(at + BATCH.outcome) === 1
    if (isCommit && batches.readBigInt64BE(at + BATCH.producerId) >= 0) return false
  }
  return true
}
