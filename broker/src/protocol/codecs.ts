/**
 * The readers and writers of arrays, structs and records, from which schema.ts composes those of a
 * message. Each has a second form that yields now and then, for a message that is too large for one
 * step of the main thread. Both forms read and write the same bytes.
 */
import { readLength, refuseNull, writeLength } from './lengths.ts'
import { ProtocolError, type WireReader, type WireWriter } from './wire.ts'

/** Work that yields between its steps. */
export type Steps<T> = Generator<void, T, void>

export interface Codec<T> {
  read(reader: WireReader): T
  write(writer: WireWriter, value: T): void
  /** Absent: a value is never large. */
  readonly inSteps?: InSteps<T> | undefined
}

export interface InSteps<T> {
  read(reader: WireReader): Steps<T>
  write(writer: WireWriter, value: T): Steps<void>
}

/** A field of a struct, in one version. */
export interface FieldCodec {
  readonly name: string
  readonly tag: number | undefined
  readonly absent: unknown
  readonly isThere: boolean
  readonly codec: Codec<unknown>
}

type Struct = Record<string, unknown>

/** The elements of a step. */
const STEP_ELEMENTS = 512

/** Counts an element. @returns whether it ends a step */
function endsStep(wire: { work: number }): boolean {
  if (++wire.work < STEP_ELEMENTS) return false
  wire.work = 0
  return true
}

export function arrayCodec<T>({ read, write, inSteps }: Codec<T>, isFlexible: boolean): Codec<T[]> {
  const readCount = (reader: WireReader): number => {
    const length = readLength(reader, isFlexible, false)
    if (length < 0) return refuseNull('array')
    reader.elements(length)
    return length
  }
  return {
    read(reader) {
      const length = readCount(reader)
      reader.spend(length)
      const values: T[] = []
      for (let i = 0; i < length; i++) values.push(read(reader))
      return values
    },
    write(writer, values) {
      writer.spend(values.length)
      writeLength(writer, values.length, isFlexible, false)
      for (const value of values) write(writer, value)
    },
    inSteps: {
      *read(reader) {
        const length = readCount(reader)
        const values: T[] = []
        for (let i = 0; i < length; i++) {
          values.push(inSteps === undefined ? read(reader) : yield* inSteps.read(reader))
          if (endsStep(reader)) yield
        }
        return values
      },
      *write(writer, values) {
        writeLength(writer, values.length, isFlexible, false)
        // The owner of the array may change it between two steps.
        for (const value of values.slice()) {
          if (inSteps === undefined) write(writer, value)
          else yield* inSteps.write(writer, value)
          if (endsStep(writer)) yield
        }
      },
    },
  }
}

export function recordsCodec(isFlexible: boolean): Codec<readonly Uint8Array[]> {
  const read = (reader: WireReader): Uint8Array[] => {
    const length = readLength(reader, isFlexible, false)
    return length > 0 ? [reader.raw(length)] : []
  }
  const writeSize = (writer: WireWriter, pieces: readonly Uint8Array[]): void => {
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0)
    writeLength(writer, length, isFlexible, false)
  }
  return {
    read,
    write(writer, pieces) {
      writer.spend(pieces.length)
      writeSize(writer, pieces)
      for (const piece of pieces) writer.raw(piece)
    },
    inSteps: {
      // biome-ignore lint/correctness/useYield: the records of a request are one view
      *read(reader) {
        return read(reader)
      },
      *write(writer, pieces) {
        writeSize(writer, pieces)
        for (const piece of pieces) {
          writer.raw(piece)
          if (endsStep(writer)) yield
        }
      },
    },
  }
}

export function structCodec(all: readonly FieldCodec[], isFlexible: boolean): Codec<Struct> {
  const written = all.filter(({ isThere, tag }) => isThere && tag === undefined)
  const tags = all
    .filter(({ isThere, tag }) => isThere && tag !== undefined)
    .sort((a, b) => (a.tag ?? 0) - (b.tag ?? 0))

  const readTag = (reader: WireReader, value: Struct): void => {
    const tag = reader.varint()
    const length = reader.varint()
    const end = reader.skip(length) + length
    const known = tags.find(field => field.tag === tag)
    if (known === undefined) return
    reader.at = end - length
    value[known.name] = known.codec.read(reader)
    if (reader.at > end) throw new ProtocolError(`${known.name} is longer than it says`)
    reader.at = end
  }
  const writeTags = (writer: WireWriter, value: Struct): void => {
    const given = tags.filter(({ name }) => value[name] !== undefined)
    writer.varint(given.length)
    for (const { name, tag = 0, codec } of given) {
      const inner = writer.inner()
      codec.write(inner, value[name])
      writer.varint(tag)
      writer.varint(inner.length)
      for (const chunk of inner.take()) writer.raw(chunk)
    }
  }
  const inSteps: InSteps<Struct> = {
    *read(reader) {
      const value: Struct = {}
      for (const { name, isThere, tag, absent, codec } of all) {
        if (!isThere || tag !== undefined) value[name] = absent
        else value[name] = codec.inSteps ? yield* codec.inSteps.read(reader) : codec.read(reader)
      }
      for (let left = isFlexible ? reader.varint() : 0; left > 0; left--) {
        readTag(reader, value)
        if (endsStep(reader)) yield
      }
      return value
    },
    *write(writer, value) {
      for (const { name, codec } of written) {
        if (codec.inSteps) yield* codec.inSteps.write(writer, value[name])
        else codec.write(writer, value[name])
      }
      if (isFlexible) writeTags(writer, value)
    },
  }
  return {
    read(reader) {
      const value: Struct = {}
      for (const { name, isThere, tag, absent, codec } of all) {
        value[name] = isThere && tag === undefined ? codec.read(reader) : absent
      }
      for (let left = isFlexible ? reader.varint() : 0; left > 0; left--) {
        reader.spend(1)
        readTag(reader, value)
      }
      return value
    },
    write(writer, value) {
      for (const { name, codec } of written) codec.write(writer, value[name])
      if (isFlexible) writeTags(writer, value)
    },
    // Any flexible struct may come with millions of tagged fields.
    inSteps: isFlexible || written.some(({ codec }) => codec.inSteps) ? inSteps : undefined,
  }
}
