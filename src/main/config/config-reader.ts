/**
 * The values of one config file, for `waymark` and `waymark-broker`: with variables, units, paths
 * and the files of secrets resolved. Only what is asked for is resolved.
 */
import { dirname, resolve } from 'node:path'
import { type Document, parseDocument } from 'yaml'
import { invalidRequest, MetastoreError } from '../../codec/errors.ts'
import { checkObject } from '../base/checks.ts'
import type { Role } from '../options/directories.ts'
import { type Fields, type Form, readFields, text } from '../options/fields.ts'
import { FIELD_NAME, faultAt, type ParsedConfig, parseConfig } from './config-text.ts'
import { valueOfField } from './field-values.ts'
import { directoryFrom, expectOneMeaning, pathFrom } from './paths.ts'
import { readBytes, secretOf, textOf } from './text-files.ts'

/** An object that is not checked yet. */
export type Json = Record<string, unknown>

/** Fields are named with their sections: `cluster.listen.port`, `cluster.members[0]`. */
export class ConfigReader {
  readonly path: string
  /** A broker's config has the options of the metastore in a section. */
  readonly isBroker: boolean
  readonly #parsed: ParsedConfig
  readonly #form: Form
  /** Where relative paths begin. */
  readonly #base: string

  /** @param advice what to do if the file cannot be read @param isBroker false: the fields tell */
  constructor(path: string, form: Form, advice: string, isBroker: boolean) {
    this.path = path
    this.#parsed = parseConfig(textOf(readBytes(path, path, advice), path), path)
    this.#form = form
    this.#base = resolve(dirname(path))
    const hasBrokerSection = ['metastore', 'listen', 'listeners'].some(name => this.has(name))
    this.isBroker = isBroker || (hasBrokerSection && !this.has('dataDir'))
  }

  /** For a command that writes a changed copy: variables and paths are not resolved. */
  get document(): Document {
    return parseDocument(this.#parsed.yaml)
  }

  has(name: string): boolean {
    return this.#find(name) !== undefined
  }

  /** Adds the field's line to the errors of checks. @param section that they call `options` */
  located<T>(check: () => T, section = ''): T {
    try {
      return check()
    } catch (error) {
      if (!(error instanceof MetastoreError) || error.message.startsWith(this.path)) throw error
      throw this.fault(error.message, section)
    }
  }

  /** A field that must be an object, if it is there. '' is the top. `$schema` is for editors. */
  protected section(name: string, skipped: readonly string[] = []): Json | undefined {
    return this.#resolved(name, key => !skipped.includes(key) && name + key !== '$schema')
  }

  /** Returns the named fields of a section, as far as the file has them. */
  protected pick(section: string, names: readonly string[]): Json {
    return this.#resolved(section, key => names.includes(key)) ?? {}
  }

  protected checked<T extends object>(section: string, fields: Fields<T>): T {
    const given = this.pick(section, Object.keys(fields))
    return this.located(() => readFields(given, section || 'options', fields))
  }

  /** The bytes of the file that a field names. */
  protected file(given: unknown, name: string): Buffer {
    const path = pathFrom(this.#base, text('a path', true)(given, name), name)
    return readBytes(path, name, `check the path, which is relative to ${this.#base}`)
  }

  /** An error with the line of the field that the message names. */
  protected fault(message: string, section = ''): Error {
    const [, unknown, parent] = /^unknown field (\S+) in ([^\s;]+)/.exec(message) ?? []
    const inParent = /^(options|the)$/.test(parent) ? unknown : `${parent}.${unknown}`
    const name = unknown === undefined ? message.split(/[\s:]/, 1)[0] : inParent
    return this.#fault(message, this.#nearest(`${section}.${name}`, section) ?? name)
  }

  #fault(message: string, name: string): Error {
    const { line, text = '$' } = this.#parsed.written.get(this.#nearest(name) ?? '.') ?? {}
    // A variable, an alias or a long text in the wrong field may be a secret.
    const shown = /\$|.{16}/s.test(text) ? message.replace(/, not ".*/s, '') : message
    return line ? faultAt(this.path, line, shown) : invalidRequest(`${this.path}: ${shown}`)
  }

  /** The field, or for one that is not written there the nearest section below `above`. */
  #nearest(name: string, above = ''): string | undefined {
    if (name === above || name.startsWith('.')) return undefined
    if (this.#parsed.written.has(name)) return name
    return this.#nearest(name.replace(/\.?[^.]*$/, ''), above)
  }

  #find(name: string): unknown {
    const step = (value: unknown, key: string): unknown =>
      value instanceof Map ? value.get(key) : undefined
    return name.split('.').filter(Boolean).reduce(step, this.#parsed.root)
  }

  #resolved(name: string, isWanted: (key: string) => boolean): Json | undefined {
    const found = this.#find(name) as Map<string, unknown> | undefined
    if (found === undefined) return undefined
    this.located(() => checkObject(found, name))
    const wanted = new Map([...found].filter(([key]) => isWanted(key)))
    const form = name.split('.').filter(Boolean).reduce(formOfField, this.#form)
    return this.#sectionOf(wanted, name, form) as Json
  }

  #valueOf(value: unknown, name: string, form: Form): unknown {
    if (Array.isArray(value)) {
      return value.map((item, i) => this.#valueOf(item, `${name}[${i}]`, form.items ?? form))
    }
    if (value instanceof Map) return this.#sectionOf(value, name, form)
    try {
      const { kind } = form
      const meant = valueOfField(value, name, kind)
      if (typeof meant !== 'string' || meant === '') return meant
      if (kind === 'path') return pathFrom(this.#base, meant, name)
      return kind === 'dataDir' || kind === 'objectStore' ? this.#place(meant, name, kind) : meant
    } catch (error) {
      throw error instanceof MetastoreError ? this.#fault(error.message, name) : error
    }
  }

  #sectionOf(fields: Map<string, unknown>, name: string, form: Form): unknown {
    const entries = [...fields].map(([key, value]) => {
      const field = name === '' ? key : `${name}.${key}`
      if (form.names === undefined && !FIELD_NAME.test(key)) {
        throw this.#fault('this is no name of a field; a colon needs a space after it', field)
      }
      if (form.names === 'free' && key.includes('${')) {
        throw this.#fault('variables are not replaced in a name; write the name itself', field)
      }
      return [key, this.#valueOf(value, field, formOfField(form, key))]
    })
    if (form.kind !== 'password') return Object.fromEntries(entries)
    const passwordFile = (path: unknown, at: string): string => secretOf(this.file(path, at), at)
    return readFields(Object.fromEntries(entries), name, { passwordFile }).passwordFile
  }

  #place(value: string, name: string, role: Role): string {
    const scheme = role === 'dataDir' ? '' : 'file:'
    if (!value.startsWith(scheme) || value === scheme) return value
    // 0.12.0 looked for the data of a broker, and of a JSON config, in the working directory too.
    if (this.isBroker || /^\s*\{/.test(this.#parsed.yaml))
      expectOneMeaning(this.#base, value, role, name)
    return scheme + directoryFrom(this.#base, value, role)
  }
}

/** An unknown field may be a misspelt secret. A file may stand for a secret: `tokenFile`. */
function formOfField(section: Form, name: string): Form {
  const isFile = name.endsWith('File') && section.field?.(name.slice(0, -4))?.kind === 'secret'
  const kind = isFile || section.kind === 'password' ? 'secretFile' : 'secret'
  return section.field?.(name) ?? { kind, names: 'literal' }
}
