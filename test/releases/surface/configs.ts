/**
 * The `config` lines of a surface: the fields that the commands' readers know. Each field of the
 * options is tried with a wrong value. A reader that knows the field refuses the value, and one
 * that does not refuses the name.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Branch, stepsAfter, treeOf } from './losses.ts'
import type { Release } from './release.ts'

type Json = Record<string, unknown>
type Reader = (file: string, config: Json) => unknown

const UNKNOWN = /unknown field|is not known|not an option/
/** Fields that only files have, and no type. */
const TOKEN_FILES = ['admin.tokenFile', 'http.tokenFile']
const HEALTH = ['health.host', 'health.port']
const CLUSTER_FILES = ['secretFile', 'tls.keyFile', 'tls.certFile', 'tls.caFile']

const MEMBER = { nodeId: 1, host: '127.0.0.1', port: 4100 }
const PEM_TEXTS = { key: 'text', cert: 'text', ca: 'text' }
const STORE = { dataDir: '/data', objectStore: 's3://bucket' }
/** What a section must have before its other fields are looked at. */
const LEAST: Readonly<Record<string, Json>> = {
  metastore: STORE,
  source: { objectStore: 's3://source', clusterId: '6f1c2a9e-3b7d-4e58-9a10-c4d2e8f7b635' },
  cluster: { nodeId: 1, listen: { host: '127.0.0.1', port: 4100 }, members: [MEMBER] },
  admin: { token: 'the token of this test' },
  health: { host: '127.0.0.1', port: 0 },
}

export async function configLines(
  release: Release,
  types: readonly string[],
  scratch: string,
): Promise<string[]> {
  const tree = treeOf(types)
  const fieldsOf = (type: string, prefix = ''): string[] => {
    const path = ['type', ...type.split(' ')]
    const branches = path.reduce((at, step) => stepsAfter(at).get(step) ?? [], [tree])
    return fieldsBelow(branches, prefix)
  }
  const file = join(scratch, 'probe.json')
  const linesOf = async (name: string, read: Reader, base: Json, fields: string[]) => {
    const knows = async (field: string): Promise<boolean> => {
      const config = withWrongValue(base, field.split('.'))
      writeFileSync(file, JSON.stringify(config))
      try {
        await read(file, config)
        return true
      } catch (error) {
        assert.equal((error as { code?: string }).code, 'INVALID_REQUEST', error as Error)
        return !UNKNOWN.test((error as Error).message)
      }
    }
    const lines: string[] = []
    for (const field of fields) {
      if (!(await knows(field))) continue
      lines.push(`config ${name} ${field}`)
      const madeUp = field.replace(/\w+$/, 'madeUp')
      // 0.1.0 ignored unknown fields in some sections.
      assert.ok(release.version === '0.1.0' || !(await knows(madeUp)), `${name} takes ${madeUp}`)
    }
    return lines
  }
  const lines = await linesOf('waymark', await nodeReader(release), STORE, [
    ...fieldsOf('waymark MetastoreOptions'),
    ...fieldsOf('waymark AdminOptions', 'admin.'),
    ...fieldsOf('waymark StatusPageOptions', 'http.'),
    ...CLUSTER_FILES.map(field => `cluster.${field}`),
    ...TOKEN_FILES,
    ...HEALTH,
  ])
  if (!release.modules.has('waymark-broker')) return lines
  return lines.concat(
    await linesOf('waymark-broker', await brokerReader(release), {}, [
      ...fieldsOf('waymark-broker BrokerOptions').filter(field => !field.startsWith('metastore.')),
      // The broker rejects a stateless store as a whole.
      ...fieldsOf('waymark MetastoreOptions', 'metastore.').filter(
        field => !field.startsWith('metastore.stateless'),
      ),
      ...CLUSTER_FILES.map(field => `metastore.cluster.${field}`),
      ...TOKEN_FILES,
    ]),
  )
}

/** The fields that JSON can have, as in `cluster.members.0.port`. */
function fieldsBelow(branches: readonly Branch[], prefix: string): string[] {
  return [...stepsAfter(branches)].flatMap(([step, next]) => {
    const below = [...stepsAfter(next).keys()]
    // `s3.credentials` is a function or an object.
    const isFunction = below.includes('()') && !below.some(field => field.startsWith('.'))
    const isData = /^(\.\w|\[\])/.test(step) && step !== '.logger' && !isFunction
    if (!isData || prefix.endsWith('objectStore.')) return []
    if (step === '[]') return fieldsBelow(next, `${prefix}0.`)
    const field = prefix + step.slice(1)
    return [field, ...(field === 'metastore' ? [] : fieldsBelow(next, `${field}.`))]
  })
}

function withWrongValue(base: Json, [name, ...rest]: readonly string[]): Json {
  if (rest.length === 0) return { ...base, [name]: [[]] }
  if (name === 'tls' && rest[0] in PEM_TEXTS)
    return { ...base, tls: withWrongValue(PEM_TEXTS, rest) }
  // `topics` is an object, in which 0 is the name of a topic.
  if (rest[0] !== '0' || name === 'topics')
    return { ...base, [name]: withWrongValue(LEAST[name] ?? {}, rest) }
  return { ...base, [name]: [withWrongValue(name === 'members' ? MEMBER : {}, rest.slice(1))] }
}

async function nodeReader(release: Release): Promise<Reader> {
  const first = 'dist/main/cli/serve-config.js'
  if (release.has(first)) {
    return (await release.load<{ readServeConfig: Reader }>(first)).readServeConfig
  }
  const files = ['dist/main/config/config-file.js', 'dist/main/cli/config.js']
  const { ConfigFile } = await release.load<
    typeof import('../../../src/main/config/config-file.ts')
  >(files.find(file => release.has(file)) ?? files[0])
  return file => new ConfigFile(file).all()
}

async function brokerReader(release: Release): Promise<Reader> {
  // Up to 0.3.0 the file lay at the top.
  const places = ['broker/dist/options/command-options.js', 'broker/dist/command-options.js']
  const present = places.find(place => release.has(place))
  if (present !== undefined) {
    type Module = { commandOptions(flags: object, logger: object, warn: () => void): unknown }
    const { commandOptions } = await release.load<Module>(present)
    return config => commandOptions({ config }, console, () => {})
  }
  // 0.2.0 checked these sections only when it started.
  type Checks = Record<string, (options: unknown, name?: string) => unknown>
  const broker = await release.load<Checks>('broker/dist/options.js')
  const store = await release.load<Checks>('dist/main/options/options.js')
  const admin = await release.load<Checks>('dist/main/admin/admin-port.js')
  const http = await release.load<Checks>('dist/main/admin/status-server.js')
  return (_, config) => {
    broker.checkOptions(config)
    store.checkOptions(config.metastore ?? STORE)
    if (config.admin) admin.checkAdminOptions(config.admin, 'admin')
    if (config.http) http.checkStatusOptions(config.http, 'http')
  }
}
