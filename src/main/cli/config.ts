/**
 * The config file of a node (docs/command-line.md): MetastoreOptions as YAML or JSON, with the
 * sections `admin` and `http`. A command reads only the part that it needs, so `waymark status`
 * works without access to the cluster's secret.
 */
import { readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { parseDocument } from 'yaml'
import { invalidRequest } from '../../codec/errors.ts'
import { type AdminOptions, checkAdminOptions } from '../admin/admin-port.ts'
import { type CheckedStatusOptions, checkStatusOptions } from '../admin/status-server.ts'
import { checkObject } from '../base/checks.ts'
import { readFields, text } from '../options/fields.ts'
import { checkOptions, type MetastoreOptions } from '../options/options.ts'

export const DEFAULT_CONFIG = 'waymark.yaml'

/** An object that is not checked yet. */
type Json = Record<string, unknown>

export interface ServeConfig {
  readonly options: MetastoreOptions
  readonly admin: Required<AdminOptions> | undefined
  readonly http: CheckedStatusOptions | undefined
}

/** All methods throw INVALID_REQUEST naming the field, or the file that cannot be read. */
export class ConfigFile {
  readonly path: string
  /** As in the file: variables and paths are not resolved. */
  readonly fields: Json

  constructor(path: string = DEFAULT_CONFIG) {
    this.path = path
    const advice = 'name the config of a node with --config, or write one with "waymark init"'
    const yaml = readText(path, path, advice)
    const document = parseDocument(yaml)
    if (document.errors.length > 0) {
      // Only the position: the error's own message quotes the text, which may have a secret.
      const line = document.errors[0].linePos?.[0].line ?? 1
      const hint = yaml.split('\n')[line - 1]?.includes('${') ? ', and quote its variables' : ''
      throw invalidRequest(`${path} is neither YAML nor JSON; correct line ${line}${hint}`)
    }
    try {
      this.fields = document.toJS()
    } catch {
      throw invalidRequest(`${path} has a value that begins with "*"; put it in quotes`)
    }
    checkObject(this.fields, 'the config')
  }

  all(): ServeConfig {
    const [options, admin] = [this.options(), this.admin()]
    const section = this.#section('http', 'token')
    const http = section && checkStatusOptions(section, 'http')
    if (http?.token !== undefined && [admin?.token, options.cluster?.secret].includes(http.token)) {
      throw invalidRequest('http.token travels unencrypted; do not use it as a secret elsewhere')
    }
    if (admin !== undefined && admin.token === options.cluster?.secret) {
      throw invalidRequest('admin.token must differ from cluster.secret')
    }
    return { options, admin, http }
  }

  options(): MetastoreOptions {
    const { admin: _admin, http: _http, ...given } = this.fields
    if ('logger' in given) throw invalidRequest('unknown field logger in the config')
    const fields: Json = { ...(withVariables(given) as Json), ...this.bucket() }
    if (typeof fields.dataDir === 'string' && fields.dataDir !== '') {
      fields.dataDir = this.#resolve(fields.dataDir)
    }
    if (fields.cluster !== undefined) fields.cluster = this.#cluster()
    const options = fields as unknown as MetastoreOptions
    checkOptions(options)
    return options
  }

  /** These fields are not checked yet. */
  bucket(): Pick<MetastoreOptions, 'objectStore' | 's3' | 'clusterId'> {
    const names = ['objectStore', 's3', 'clusterId'].filter(name => name in this.fields)
    const fields = Object.fromEntries(names.map(name => [name, withVariables(this.fields[name])]))
    const [, path] = /^file:(.+)$/s.exec(String(fields.objectStore)) ?? []
    return {
      ...fields,
      objectStore: path ? `file:${this.#resolve(path)}` : String(fields.objectStore ?? ''),
    }
  }

  /** @param token replaces the config's, whose file is not read then */
  admin(token?: string): Required<AdminOptions> | undefined {
    const section = this.#section('admin', 'token', token)
    return section && checkAdminOptions(section, 'admin')
  }

  #cluster(): Json | undefined {
    const cluster = this.#section('cluster', 'secret')
    if (cluster?.tls === undefined) return cluster
    const read = (path: unknown, name: string): string => this.#read(path, name)
    const pem = readFields(cluster.tls, 'cluster.tls', {
      keyFile: read,
      certFile: read,
      caFile: read,
    })
    return { ...cluster, tls: { key: pem.keyFile, cert: pem.certFile, ca: pem.caFile } }
  }

  /** A section in which a file may stand for a secret: `tokenFile` for `token`. */
  #section(name: string, secret: string, instead?: string): Json | undefined {
    if (this.fields[name] === undefined) return undefined
    checkObject(this.fields[name], name)
    const { [`${secret}File`]: file, ...section } = withVariables(this.fields[name]) as Json
    if (instead !== undefined) return { ...section, [secret]: instead }
    if (file === undefined) return section
    const field = `${name}.${secret}`
    if (secret in section)
      throw invalidRequest(`${field} and ${field}File are both given; remove one`)
    return { ...section, [secret]: this.#read(file, `${field}File`).trimEnd() }
  }

  #read(path: unknown, name: string): string {
    const advice = `check the path, which is relative to ${this.#resolve('.')}`
    return readText(this.#resolve(text('a path', true)(path, name)), name, advice)
  }

  #resolve(path: string): string {
    return resolve(dirname(this.path), path)
  }
}

/** @param name what errors call the file: its path may be a secret in the wrong place */
export function readText(path: string, name: string, advice: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const why = code === 'ENOENT' ? 'no such file' : `the file cannot be read (${code})`
    throw invalidRequest(`${name}: ${why}; ${advice}`)
  }
}

/** Replaces `${NAME}` by the environment variable. If only digits result, they are a number. */
function withVariables(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withVariables)
  if (typeof value === 'object' && value !== null) {
    return Object.fromEntries(
      Object.entries(value).map(([name, one]) => [name, withVariables(one)]),
    )
  }
  if (typeof value !== 'string') return value
  const replaced = value.replace(/\$\{(\w+)\}/g, (_, name: string) => {
    const variable = process.env[name]
    if (variable !== undefined) return variable
    throw invalidRequest(`the config uses the environment variable ${name}; set it`)
  })
  return replaced !== value && /^\d{1,15}$/.test(replaced) ? Number(replaced) : replaced
}
