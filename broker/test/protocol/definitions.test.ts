/**
 * Goal: the schemas are those of Kafka.
 * Method: Kafka's own definitions lie beside the project. Each schema is compared with them field
 * by field, in every version that the broker offers. Where they are absent, the test is skipped.
 */

import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { referenceData } from '../../../test/support/reference-data.ts'
import { type Fields, NO_UUID } from '../../src/protocol/schema.ts'
import { isIn, MESSAGES } from './contents.ts'

const FILE = referenceData('kafka-messages/messages-4.json')
const skip = existsSync(FILE) ? false : `${FILE} is absent`
/** The file lacks these. test/kafka compares their answers with Kafka's, in all versions. */
const NOT_DEFINED = ['AlterPartitionReassignments', 'AlterClientQuotas']

interface Definition {
  readonly apiKey: number
  readonly validVersions: string
  readonly flexibleVersions: string
  readonly fields: readonly DefinedField[]
  /** Structs that several fields name as their type. */
  readonly commonStructs?: readonly Pick<DefinedField, 'name' | 'fields'>[]
}

interface DefinedField {
  readonly name: string
  readonly type: string
  readonly versions: string
  readonly nullableVersions?: string
  readonly default?: string | number | boolean
  readonly tag?: number
  readonly fields?: readonly DefinedField[]
}

/** A field as a version has it, or the default that stands for it. */
type Field =
  | { readonly name: string; readonly absent: unknown }
  | {
      readonly name: string
      readonly type: string
      readonly isNullable: boolean
      readonly tag: number | undefined
      readonly fields: readonly Field[] | undefined
    }

/** @param range for example '3+', '0-2', '4' or 'none' */
function includes(range: string, version: number): boolean {
  if (range.endsWith('+')) return version >= Number.parseInt(range, 10)
  const [from, to = from] = range.split('-').map(Number)
  return version >= from && version <= to
}

function defaultOf({ type, default: given }: DefinedField): unknown {
  if (given === 'null') return null
  if (type.startsWith('[]')) return []
  if (type === 'uuid') return NO_UUID
  if (type === 'string') return given ?? ''
  return type === 'bool' ? String(given) === 'true' : Number(given ?? 0)
}

/** The fields, with the common structs written out where they are named. */
function expanded(fields: readonly DefinedField[], definition: Definition): DefinedField[] {
  return fields.map(field => {
    const type = field.type.replace('[]', '')
    const common = definition.commonStructs?.find(({ name }) => name === type)
    const inner = field.fields ?? common?.fields
    return inner === undefined ? field : { ...field, fields: expanded(inner, definition) }
  })
}

/** @param offered the versions of the message that the broker offers */
function defined(
  fields: readonly DefinedField[],
  version: number,
  offered: readonly number[],
): Field[] {
  const known = fields.filter(({ versions }) => offered.some(other => includes(versions, other)))
  return known.flatMap((field): Field[] => {
    const name = field.name.charAt(0).toLowerCase() + field.name.slice(1)
    const isThere = includes(field.versions, version)
    if (!isThere) return field.tag === undefined ? [{ name, absent: defaultOf(field) }] : []
    const isArray = field.type.startsWith('[]')
    const type = field.fields === undefined ? field.type : isArray ? '[]{}' : '{}'
    const isNullable = includes(field.nullableVersions ?? 'none', version)
    const inner = field.fields && defined(field.fields, version, offered)
    return [{ name, type, isNullable, tag: field.tag, fields: inner }]
  })
}

function written(fields: Fields, version: number, isFlexible: boolean): Field[] {
  return Object.entries(fields).flatMap(([name, field]): Field[] => {
    const isThere = isIn(field.versions, version) && (field.tag === undefined || isFlexible)
    if (!isThere) return field.tag === undefined ? [{ name, absent: field.absent }] : []
    const inner = field.fields && written(field.fields, version, isFlexible)
    const type = field.name === '[]' ? `[]${field.element?.name ?? '{}'}` : field.name
    // Null stands for no records when they are read, and is never written.
    const isNullable = field.name === 'records' || version >= (field.nullableFrom ?? Infinity)
    return [{ name, type, isNullable, tag: field.tag, fields: inner }]
  })
}

test('the schemas have the fields that Kafka defines, in all versions', { skip }, () => {
  const definitions: Record<string, Definition> = JSON.parse(readFileSync(FILE, 'utf8'))
  for (const { api, kind, message, version } of MESSAGES) {
    if (NOT_DEFINED.includes(api)) continue
    const name = `${api}${kind === 'request' ? 'Request' : 'Response'}`
    const definition = definitions[name]
    const label = `${name} ${version}`
    assert.equal(message.api, definition.apiKey, label)
    assert.ok(includes(definition.validVersions, version), label)
    const isFlexible = message.isFlexible(version)
    assert.equal(isFlexible, includes(definition.flexibleVersions, version), label)
    const [from, to] = message.versions
    const offered = Array.from({ length: to - from + 1 }, (_, i) => from + i)
    const expected = defined(expanded(definition.fields, definition), version, offered)
    assert.deepEqual(written(message.fields, version, isFlexible), expected, label)
  }
})
