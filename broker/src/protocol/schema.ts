/**
 * The notation of Kafka's messages as TypeScript values. A schema gives a message its type, its
 * reader and its writer:
 *
 *   const heartbeatRequest = message({ api: 12, versions: [0, 4], flexibleFrom: 4 }, {
 *     groupId: string,
 *     generationId: int32,
 *     memberId: string,
 *     groupInstanceId: since(3, nullable(string)),
 *   })
 *   type HeartbeatRequest = Content<typeof heartbeatRequest>
 *
 * A field that a version of the message lacks has its default when it is read, and is left out when
 * it is written. The codec of a version is composed when that version is used first.
 */
import { arrayCodec, type Codec, recordsCodec, type Steps, structCodec } from './codecs.ts'
import { readLength, refuseNull, writeLength } from './lengths.ts'
import { STRING_BYTES_MAX, type WireReader, type WireWriter } from './wire.ts'

/** The type of a field. */
export interface Type<T> {
  /** As in Kafka's definitions. An array is '[]', a struct '{}'. */
  readonly name: string
  /** The value of a field that a version lacks. */
  readonly absent: T
  codec(version: number, isFlexible: boolean): Codec<T>
  /** Null is allowed from this version on. */
  readonly nullableFrom?: number
  /** Of an array or struct. */
  readonly fields?: Fields
  /** Of an array that has no structs. */
  readonly element?: Type<unknown>
  /** The first and last version that have the field. */
  readonly versions?: readonly [from: number, to: number]
  /** The field travels among the tagged fields of its struct, under this number. */
  readonly tag?: number
}

// biome-ignore lint/suspicious/noExplicitAny: a Type is read and written, so no other type fits all
export type Fields = Readonly<Record<string, Type<any>>>

type ValueOf<T> = T extends Type<infer V> ? V : never

type Optional<F extends Fields> = {
  [N in keyof F]: undefined extends ValueOf<F[N]> ? N : never
}[keyof F]

/** The object that has these fields. */
export type StructOf<F extends Fields> = { [N in Exclude<keyof F, Optional<F>>]: ValueOf<F[N]> } & {
  [N in Optional<F>]?: ValueOf<F[N]>
}

// ---------------------------------------------------------------- plain types

function plain<T>(
  name: string,
  absent: T,
  read: (reader: WireReader) => T,
  write: (writer: WireWriter, value: T) => void,
): Type<T> {
  const codec = { read, write }
  return { name, absent, codec: () => codec }
}

export const bool: Type<boolean> = plain(
  'bool',
  false,
  reader => reader.int8() !== 0,
  (writer, value) => writer.int8(value ? 1 : 0),
)
export const int8: Type<number> = plain(
  'int8',
  0,
  reader => reader.int8(),
  (writer, value) => writer.int8(value),
)
export const int16: Type<number> = plain(
  'int16',
  0,
  reader => reader.int16(),
  (writer, value) => writer.int16(value),
)
export const int32: Type<number> = plain(
  'int32',
  0,
  reader => reader.int32(),
  (writer, value) => writer.int32(value),
)
export const int64: Type<number> = plain(
  'int64',
  0,
  reader => reader.int64(),
  (writer, value) => writer.int64(value),
)
export const float64: Type<number> = plain(
  'float64',
  0,
  reader => reader.float64(),
  (writer, value) => writer.float64(value),
)

/** The uuid that stands for none. */
export const NO_UUID = '00000000-0000-0000-0000-000000000000'

/** As text in lower case. */
export const uuid: Type<string> = plain(
  'uuid',
  NO_UUID,
  reader => {
    const hex = reader.raw(16).toString('hex')
    const parts = [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20)]
    return `${parts.join('-')}-${hex.slice(20)}`
  },
  (writer, value) => writer.uuid(value),
)

// ---------------------------------------------------------------- types with a length

export const string: Type<string> = {
  name: 'string',
  absent: '',
  codec: (_, isFlexible) => ({
    read(reader) {
      const length = readLength(reader, isFlexible, true)
      return length < 0 ? refuseNull('string') : reader.text(length)
    },
    write(writer, value) {
      const length = writer.lengthOf(value)
      writeLength(writer, length, isFlexible, true)
      writer.text(value, length)
    },
  }),
}

export const bytes: Type<Uint8Array> = {
  name: 'bytes',
  absent: new Uint8Array(0),
  codec: (_, isFlexible) => ({
    read(reader) {
      const length = readLength(reader, isFlexible, false)
      return length < 0 ? refuseNull('bytes') : reader.raw(length)
    },
    write(writer, value) {
      writeLength(writer, value.length, isFlexible, false)
      writer.raw(value)
    },
  }),
}

/**
 * Record batches. Reading gives at most one piece; an answer may have several, which are sent one
 * after the other without a copy. None is written as length 0, because librdkafka rejects null.
 */
export const records: Type<readonly Uint8Array[]> = {
  name: 'records',
  absent: [],
  codec: (_, isFlexible) => recordsCodec(isFlexible),
}

function arrayOf<T>(element: Type<T>['codec']): Type<T[]>['codec'] {
  return (version, isFlexible) => arrayCodec(element(version, isFlexible), isFlexible)
}

export function array<T>(element: Type<T>): Type<T[]> {
  return { name: '[]', absent: [], element, codec: arrayOf(element.codec) }
}

/** An array of structs. */
export function structs<F extends Fields>(fields: F): Type<StructOf<F>[]> {
  const codec = arrayOf((version, isFlexible) => codecOfFields(fields, version, isFlexible))
  return { name: '[]', absent: [], fields, codec }
}

/** A struct has no length that could stand for null, so a byte before it tells. */
function structOrNull<T>({ read, write }: Codec<T>): Codec<T | null> {
  return {
    read: reader => (reader.int8() < 0 ? null : read(reader)),
    write(writer, value) {
      writer.int8(value === null ? -1 : 1)
      if (value !== null) write(writer, value)
    },
  }
}

/** Null is its default. @param from the first version that allows null; before, `absent` */
export function nullable<T>(type: Type<T>, from = 0): Type<T | null> {
  const isShort = type.name === 'string'
  return {
    ...type,
    absent: null,
    nullableFrom: from,
    codec(version, isFlexible) {
      const { read, write, inSteps } = type.codec(version, isFlexible)
      if (type.name === '{}') return structOrNull({ read, write })
      const readsNull = (reader: WireReader): boolean => {
        const { at } = reader
        if (version >= from && readLength(reader, isFlexible, isShort) < 0) return true
        reader.at = at
        return false
      }
      const writeNull = (writer: WireWriter): void => {
        if (version >= from) writeLength(writer, -1, isFlexible, isShort)
        else write(writer, type.absent)
      }
      return {
        read: reader => (readsNull(reader) ? null : read(reader)),
        write: (writer, value) => (value === null ? writeNull(writer) : write(writer, value)),
        inSteps: inSteps && {
          *read(reader) {
            return readsNull(reader) ? null : yield* inSteps.read(reader)
          },
          *write(writer, value) {
            if (value === null) writeNull(writer)
            else yield* inSteps.write(writer, value)
          },
        },
      }
    },
  }
}

// ---------------------------------------------------------------- fields of some versions

const LAST = 32_767

/** A field that was added in a version. @param absent its value before; else that of the type */
export function since<T>(from: number, type: Type<T>, absent: T = type.absent): Type<T> {
  return { ...type, absent, versions: [from, type.versions?.[1] ?? LAST] }
}

/** A field that was removed after a version. @param absent its value afterwards */
export function until<T>(to: number, type: Type<T>, absent: T = type.absent): Type<T> {
  return { ...type, absent, versions: [type.versions?.[0] ?? 0, to] }
}

/** An optional field of flexible versions. */
export function tagged<T>(tag: number, type: Type<T>): Type<T | undefined> {
  return { ...type, absent: undefined, tag, codec: type.codec as Type<T | undefined>['codec'] }
}

export function struct<F extends Fields>(fields: F): Type<StructOf<F>> {
  const absent = Object.fromEntries(
    Object.entries(fields).map(([name, type]) => [name, type.absent]),
  )
  return {
    name: '{}',
    absent: absent as StructOf<F>,
    fields,
    codec: (version, isFlexible) => codecOfFields(fields, version, isFlexible),
  }
}

export const ERROR_FIELDS: readonly string[] = ['errorCode', 'partitionErrorCode']

/** Metrics count an answer by its first error, and so need no second walk through it. */
const ERROR_CODE: Codec<number> = {
  read: reader => reader.int16(),
  write(writer, value) {
    writer.errorCode ||= value
    writer.int16(value)
  },
}

function codecOfFields<F extends Fields>(
  fields: F,
  version: number,
  isFlexible: boolean,
): Codec<StructOf<F>> {
  const all = Object.entries(fields).map(([name, type]) => {
    const [from, to] = type.versions ?? [0, LAST]
    const isThere = version >= from && version <= to
    return {
      name,
      tag: type.tag,
      absent: type.absent,
      isThere,
      codec: ERROR_FIELDS.includes(name) ? ERROR_CODE : type.codec(version, isFlexible),
    }
  })
  return structCodec(all, isFlexible) as Codec<unknown> as Codec<StructOf<F>>
}

// ---------------------------------------------------------------- messages

interface Head {
  /** The number of the API. */
  readonly api: number
  readonly versions: readonly [from: number, to: number]
  /** The first version with compact lengths and tagged fields; absent: none. */
  readonly flexibleFrom?: number
}

export interface Message<T> extends Head {
  readonly fields: Fields
  isFlexible(version: number): boolean
  /** @throws ProtocolError */
  read(reader: WireReader, version: number): T
  write(writer: WireWriter, value: T, version: number): void
  /** The same in steps, which is slower. */
  readInSteps(reader: WireReader, version: number): Steps<T>
  writeInSteps(writer: WireWriter, value: T, version: number): Steps<void>
}

export type Content<M> = M extends Message<infer T> ? T : never

export function message<F extends Fields>(head: Head, fields: F): Message<StructOf<F>> {
  const codecs: Codec<StructOf<F>>[] = []
  const isFlexible = (version: number): boolean => version >= (head.flexibleFrom ?? LAST)
  const codecOf = (version: number): Codec<StructOf<F>> => {
    codecs[version] ??= codecOfFields(fields, version, isFlexible(version))
    return codecs[version]
  }
  return {
    ...head,
    fields,
    isFlexible,
    read(reader, version) {
      reader.stringBytesMax = STRING_BYTES_MAX
      return codecOf(version).read(reader)
    },
    write: (writer, value, version) => codecOf(version).write(writer, value),
    *readInSteps(reader, version) {
      reader.stringBytesMax = STRING_BYTES_MAX
      const { read, inSteps } = codecOf(version)
      return inSteps === undefined ? read(reader) : yield* inSteps.read(reader)
    },
    *writeInSteps(writer, value, version) {
      const { write, inSteps } = codecOf(version)
      if (inSteps === undefined) write(writer, value)
      else yield* inSteps.write(writer, value)
    },
  }
}
