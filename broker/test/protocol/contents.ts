/** Random contents of all messages, made from their schemas. */
import fc, { type Arbitrary } from 'fast-check'
import { anyCodePoint } from '../../../test/support/code-points.ts'
import { APIS, type ApiName } from '../../src/protocol/apis.ts'
import type { Fields, Message, Type } from '../../src/protocol/schema.ts'
import { WireReader, WireWriter } from '../../src/protocol/wire.ts'

export type Fixed = Readonly<Record<string, unknown>>

export interface MessageVersion {
  readonly api: ApiName
  readonly kind: 'request' | 'response'
  readonly version: number
  readonly message: Message<unknown>
}

/** All messages in all versions that the broker offers. */
export const MESSAGES: readonly MessageVersion[] = Object.entries(APIS).flatMap(([api, both]) =>
  (['request', 'response'] as const).flatMap(kind => {
    const message = both[kind] as unknown as Message<unknown>
    const [from, to] = message.versions
    const versions = Array.from({ length: to - from + 1 }, (_, i) => from + i)
    return versions.map(version => ({ api: api as ApiName, kind, version, message }))
  }),
)

export function messageOf(
  api: ApiName,
  version: number,
  kind: 'request' | 'response',
): MessageVersion {
  const found = MESSAGES.find(
    message => message.api === api && message.version === version && message.kind === kind,
  )
  if (found === undefined) throw new Error(`${api} has no version ${version}`)
  return found
}

export function labelOf({ api, kind, version }: MessageVersion): string {
  return `${api} ${kind} ${version}`
}

export function encode({ message, version }: MessageVersion, content: unknown): Buffer {
  const writer = new WireWriter()
  message.write(writer, content, version)
  return Buffer.concat(writer.take())
}

/** Reads all bytes as one message. */
export function decode({ message, version }: MessageVersion, bytes: Buffer): unknown {
  const reader = new WireReader(bytes)
  const content = message.read(reader, version)
  if (reader.remaining > 0) throw new Error(`${reader.remaining} bytes are left`)
  return content
}

export function isIn(versions: readonly [number, number] | undefined, version: number): boolean {
  return versions === undefined || (version >= versions[0] && version <= versions[1])
}

/**
 * What reading a message gives. Fields that the version lacks have their defaults.
 * @param fixed values of fields, by their names in whatever struct
 * @param isPlain nothing is null or empty, and there are no tagged fields
 */
export function contentOf(
  { message, version }: MessageVersion,
  fixed: Fixed = {},
  isPlain = false,
): Arbitrary<unknown> {
  const isFlexible = message.isFlexible(version)
  const lengths = isPlain ? { minLength: 1, maxLength: 1 } : { maxLength: 3 }
  const sizes = { minLength: isPlain ? 1 : 0, maxLength: 30 }
  const bytes = (minLength: number): Arbitrary<Buffer> =>
    fc.uint8Array({ ...sizes, minLength }).map(value => Buffer.from(value))

  const structOf = (fields: Fields): Arbitrary<unknown> => {
    const values = Object.entries(fields).map(([name, type]) => [name, fieldOf(name, type)])
    return fc.record(Object.fromEntries(values), { noNullPrototype: true })
  }
  const fieldOf = (name: string, type: Type<unknown>): Arbitrary<unknown> => {
    if (!isIn(type.versions, version)) return fc.constant(type.absent)
    const fits = fixed[name] !== null || version >= (type.nullableFrom ?? Infinity)
    if (name in fixed && fits) return fc.constant(fixed[name])
    if (type.tag === undefined) return nullableOf(type)
    return isFlexible && !isPlain
      ? fc.option(nullableOf(type), { nil: undefined })
      : fc.constant(undefined)
  }
  const nullableOf = (type: Type<unknown>): Arbitrary<unknown> => {
    const mayBeNull = !isPlain && version >= (type.nullableFrom ?? Infinity)
    const value = plainOf(type)
    return mayBeNull ? fc.option(value, { nil: null }) : value
  }
  const plainOf = ({ name, fields = {}, element }: Type<unknown>): Arbitrary<unknown> => {
    if (name === '[]') return fc.array(element ? nullableOf(element) : structOf(fields), lengths)
    if (name === '{}') return structOf(fields)
    if (name === 'bool') return fc.boolean()
    if (name === 'int8') return fc.integer({ min: -128, max: 127 })
    if (name === 'int16') return fc.integer({ min: -32_768, max: 32_767 })
    if (name === 'int32') return fc.integer()
    if (name === 'int64') return fc.maxSafeInteger()
    if (name === 'float64') return fc.double({ noNaN: true })
    if (name === 'uuid') return fc.uuid()
    if (name === 'string') return fc.string({ ...sizes, unit: anyCodePoint })
    if (name === 'bytes') return bytes(sizes.minLength)
    if (name === 'records') return fc.array(bytes(1), { maxLength: 1 })
    throw new Error(`there is no type ${name}`)
  }
  return structOf(message.fields)
}
