/**
 * GroupBase: the state of a group at the index where its log was cut. The log on disk keeps it in a
 * configuration record (docs/inside/formats.md, "The log"). Little-endian:
 *
 *   u8 version, 1 | u64 commit | u64 term | u32 size of the configuration | configuration
 *   (conf-state.ts) | manifest, to the end; empty when an entry of the log has it
 */
import { ByteReader, ByteWriter } from '../bytes.ts'
import { unknownVersion } from '../errors.ts'

const VERSION = 1

export interface GroupBase {
  /** The commit index when this was written. */
  readonly commit: number
  /** Term of the entry at the record's index. The cut is written later, and may be lost. */
  readonly term: number
  /** The configuration at the record's index, as encodeConfState() writes it. */
  readonly configuration: Uint8Array
  /** The manifest of an installed snapshot, which no entry of the log has; else empty. */
  readonly manifest: Uint8Array
}

export function encodeGroupBase({ commit, term, configuration, manifest }: GroupBase): Uint8Array {
  const writer = new ByteWriter(32 + configuration.length + manifest.length)
  writer.u8(VERSION).u64(commit).u64(term).u32(configuration.length)
  return writer.raw(configuration).raw(manifest).take()
}

/** The result borrows `bytes`. @throws CORRUPTION naming `source` */
export function decodeGroupBase(bytes: Uint8Array, source: string): GroupBase {
  const reader = new ByteReader(bytes, source)
  const version = reader.u8()
  if (version !== VERSION) throw unknownVersion('group base', version, VERSION, { file: source })
  const commit = reader.u64()
  const term = reader.u64()
  const configuration = reader.raw(reader.u32())
  return { commit, term, configuration, manifest: reader.raw(reader.remaining) }
}
