/**
 * A manifest: the list of a shard's tables at one sequence (docs/inside/formats.md, "Manifests").
 * Every manifest is a new object in the bucket, and an entry of the shard's Raft log. It is valid
 * once that entry is committed.
 */
import { ByteReader, ByteWriter, compareBytes } from '../bytes.ts'
import { putChecksum, verified } from '../checksum.ts'
import { corruption, located, unknownVersion } from '../errors.ts'
import { LOG_PAYLOAD_BYTES_MAX } from '../log/log-format.ts'
import { count, list, nullable, ownBlob, type Shape, struct, uuid } from '../shape.ts'
import { formatUuid, UUID_BYTES, uuidBytes } from '../uuid.ts'

/** 'WMMF' read as a little-endian u32. */
const MAGIC = 0x464d4d57
const VERSION = 2
/** The limit of log entries, because each manifest is one. */
export const MANIFEST_BYTES_MAX: number = LOG_PAYLOAD_BYTES_MAX
/** Where the id of the shard is in an encoded manifest: behind magic, version and cluster id. */
export const MANIFEST_SHARD_AT: number = 4 + 2 + UUID_BYTES

/** A table as a manifest knows it. */
export interface TableDescription {
  /** UUID of the shard that made the table. After a restore this may be an ancestor. */
  shard: string
  /** Epoch and id are in the file's name. A shard never uses an id twice. */
  epoch: number
  id: number
  level: number
  sizeBytes: number
  /** XXH64 of the whole file, 16 hexadecimal digits. */
  checksum: string
  rows: number
  deletes: number
  smallestKey: Uint8Array
  greatestKey: Uint8Array
  smallestSequence: number
  greatestSequence: number
}

export interface ManifestName {
  shard: string
  epoch: number
  version: number
}

type ManifestOrder = Pick<ManifestName, 'epoch' | 'version'>

export interface Manifest {
  clusterId: string
  /** UUID of the shard. */
  shard: string
  /** Raft term of the leader that made it. Never decreases, not even by a restore. */
  epoch: number
  /** Counts the manifests of the shard, from 1. */
  version: number
  /** The manifest that this one was made from; null for the first one. */
  parent: ManifestName | null
  /** The tables have all writes up to this sequence. */
  lastSequence: number
  /** Index of the Raft entry with the last sequence. */
  lastIndex: number
  nextTableId: number
  /** Milliseconds since the epoch. */
  createdAt: number
  /**
   * For each level the greatest key that was last compacted out of it. The next compaction begins
   * behind that key; when it is empty, at the start of the level.
   */
  compactionCursors: Uint8Array[]
  /** By level. Level 0 has the newest first. Deeper levels are sorted by key and do not overlap. */
  tables: TableDescription[]
}

const shape: Shape<Manifest> = struct({
  clusterId: uuid,
  shard: uuid,
  epoch: count,
  version: count,
  parent: nullable(struct<ManifestName>({ shard: uuid, epoch: count, version: count })),
  lastSequence: count,
  lastIndex: count,
  nextTableId: count,
  createdAt: count,
  compactionCursors: list(ownBlob),
  tables: list({ put: putTable, get: getTable }),
})

export function encodeManifest(manifest: Manifest): Uint8Array {
  const out = new ByteWriter(1024).u32(MAGIC).u16(VERSION)
  shape.put(out, manifest)
  return putChecksum(out).take()
}

/** @throws CORRUPTION or NEWER_FORMAT, naming `file` */
export function decodeManifest(bytes: Uint8Array, file: string): Manifest {
  return located({ file }, () => {
    const reader = new ByteReader(verified(bytes, 'the manifest'), 'the manifest')
    if (reader.u32() !== MAGIC) throw corruption('this is not a manifest')
    const version = reader.u16()
    if (version !== VERSION) throw unknownVersion('manifest', version, VERSION)
    const manifest = shape.get(reader)
    reader.expectEnd()
    expectOrder(manifest.tables)
    return manifest
  })
}

/** @throws CORRUPTION when tables are in an order in which reads would miss rows */
function expectOrder(tables: readonly TableDescription[]): void {
  for (let i = 1; i < tables.length; i++) {
    const [before, table] = [tables[i - 1], tables[i]]
    const isInOrder =
      before.level < table.level ||
      (before.level === table.level &&
        (table.level === 0 || compareBytes(before.greatestKey, table.smallestKey) < 0))
    if (!isInOrder) {
      const names = `tables ${before.id} and ${table.id} of level ${table.level}`
      throw corruption(`${names} are out of order or overlap`)
    }
  }
}

export function putTable(out: ByteWriter, table: TableDescription): void {
  out.raw(uuidBytes(table.shard)).varint(table.epoch).varint(table.id).varint(table.level)
  out.varint(table.sizeBytes).text(table.checksum).varint(table.rows).varint(table.deletes)
  out.blob(table.smallestKey).blob(table.greatestKey)
  out.varint(table.smallestSequence).varint(table.greatestSequence)
}

/** Not a struct(): lookups read these objects, and V8 makes faster ones of a literal. */
export function getTable(reader: ByteReader): TableDescription {
  return {
    shard: formatUuid(reader.raw(UUID_BYTES)),
    epoch: reader.varint(),
    id: reader.varint(),
    level: reader.varint(),
    sizeBytes: reader.varint(),
    checksum: reader.text(),
    rows: reader.varint(),
    deletes: reader.varint(),
    smallestKey: reader.blob().slice(),
    greatestKey: reader.blob().slice(),
    smallestSequence: reader.varint(),
    greatestSequence: reader.varint(),
  }
}

export function manifestName({ shard, epoch, version }: ManifestName): ManifestName {
  return { shard, epoch, version }
}

/** The newer manifest has the greater epoch or, in the same epoch, the greater version. */
export function isNewerManifest(a: ManifestOrder, b: ManifestOrder): boolean {
  return a.epoch > b.epoch || (a.epoch === b.epoch && a.version > b.version)
}

/** Whether `name` is `goal` or newer. */
export function isReached(name: ManifestOrder | null, goal: ManifestOrder): boolean {
  return name !== null && !isNewerManifest(goal, name)
}

/** Sorted runs, newest first: each table of level 0, then all tables of a deeper level together. */
export function runsOf(tables: readonly TableDescription[]): TableDescription[][] {
  const runs: TableDescription[][] = []
  for (const table of tables) {
    const last = runs.at(-1)
    if (last === undefined || table.level === 0 || last[0].level !== table.level) runs.push([table])
    else last.push(table)
  }
  return runs
}
