/** The cases of manual.test.ts, for releases from 0.5.0 on. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { NO_LOGGER } from '../../broker/src/options/broker-options.ts'
import { commandOptions } from '../../broker/src/options/command-options.ts'
import { ConfigFile } from '../../src/main/config/config-file.ts'
import { programOf, type Snippet, snippetsOf } from '../programs/docs/snippets.ts'
import { authority, issue } from '../support/authority.ts'
import { projectRoot as root } from '../support/project-root.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { COMMITS, checkoutOf, type Version } from './release-builds.ts'

/** The number of brokers' configs in a release's manual, where it is not 10. */
const BROKER_CONFIGS: Partial<Record<Version, number>> = { '0.5.0': 8, '0.6.0': 9 }
const directory = await temporaryDirectory()
after(() => rmSync(directory, { recursive: true }))
symlinkSync(join(root, '.build/node_modules'), join(directory, 'node_modules'), 'junction')

const read = (checkout: string, file: string): string => readFileSync(join(checkout, file), 'utf8')
const blocksOf = (snippets: readonly Snippet[], language: string): string[] =>
  snippets.filter(one => one.language === language && one.isRun).map(({ code }) => code)

async function runGuide(checkout: string): Promise<void> {
  const snippets = snippetsOf(read(checkout, 'docs/store/guide.md'))
  const fileOf = (name: string): string[] =>
    snippets.flatMap(({ file, code }) => (file === name ? code : []))
  // Only guides from 0.10.0 on begin with the leaderless log.
  const programs = [...fileOf('log.mjs'), programOf(snippets), ...fileOf('threads.mjs')]
  const printed: string[] = []
  for (const [i, program] of programs.entries()) {
    const cwd = mkdtempSync(join(directory, `program-${i}-`))
    writeFileSync(join(cwd, 'program.mjs'), program)
    const options = { cwd, timeout: 60_000 }
    printed.push((await promisify(execFile)(process.execPath, ['program.mjs'], options)).stdout)
  }
  const ofThreads = 'another thread\n'
  const ofPage = blocksOf(snippets, 'text').filter(text => text !== ofThreads)
  assert.equal(printed.join(''), ofPage.join('') + ofThreads)
}

/** Forms that 0.5.0 took and its manual does not show. Some of them look like mistakes. */
const UNUSUAL_NODE = `dataDir: 2024
objectStore: s3://bucket/007
s3: { region: eu-west-1, endpoint: "http://127.0.0.1:9000", forcePathStyle: true }
memtableBytesMax: 32Mi
cacheBytesMax: 10 Mb
logBytesMax: 600_000_000
flushIntervalMs: 1h30m
tailIntervalMs: null
shards: \${SHARDS:-4}
writeOrder: partition
admin: { port: "4200", token: 01234567890123456789 }`

const UNUSUAL_BROKER = `listeners: [{ sasl: [OAUTHBEARER] }]
oauth:
  issuer: https://login.example.com
  audience: kafka,account
  jwksUrl: https://login.example.com/keys
quotas:
  - { user: default, producerByteRate: 10 Mb }
  - { clientId: export-*, consumerByteRate: 1e6 }
  - { user: 007, requestPercentage: 12.5 }
memoryBytesMax: 0.5 GiB`

function configsOf(checkout: string): { nodes: string[]; brokers: string[] } {
  const inPage = (page: string): string[] =>
    snippetsOf(read(checkout, `docs/${page}.md`)).flatMap(one =>
      one.language === 'yaml' ? [one.code] : [],
    )
  const inManifest = (name: string): string[] =>
    parseAllDocuments(read(checkout, `deploy/${name}.yaml`))
      .flatMap(document => Object.entries<string>(document.toJS().data ?? {}))
      .flatMap(([key, text]) => (key.endsWith('.yaml') ? [text] : []))
  // The node's config is on the second page from 0.10.0 on. The last block is no whole config.
  const [node, broker] = [...inPage('run/commands'), ...inPage('run/cluster')]
  return {
    nodes: [node, ...inManifest('kubernetes'), UNUSUAL_NODE],
    brokers: [
      ...['features', 'security', 'testing'].flatMap(page => inPage(`broker/${page}`)),
      broker,
      ...[
        read(checkout, 'deploy/broker.yaml'),
        ...inManifest('kubernetes-brokers'),
        UNUSUAL_BROKER,
      ],
    ],
  }
}

let files = 0

/** Saves a config beside the files that it names, and sets its variables. @returns its path */
function save(config: string): string {
  const pems = issue('broker', { by: authority('root') })
  const text = config.replace(/\b(\w+)File: ([^\s,}]+)/g, (_, field: string) => {
    const name = `${field}-${files++}`
    const pem = field === 'key' ? pems.key : field === 'cert' ? pems.cert : undefined
    writeFileSync(join(directory, name), pem ?? `a long enough secret in ${name}`)
    return `${field}File: ${name}`
  })
  for (const [, name] of text.matchAll(/\$\{(\w+)\}/g)) {
    process.env[name] = /_ID$|PORT/.test(name) ? '1' : 'some-text.example.com'
  }
  const file = join(directory, 'config.yaml')
  writeFileSync(file, text)
  return file
}

/** The parts of `value` that `model` has: a later release may add fields. */
function cutTo(model: unknown, value: unknown): unknown {
  const isPlain = (one: unknown): one is Record<string, unknown> =>
    one instanceof Object && one.constructor === Object
  if (Array.isArray(model) && Array.isArray(value)) return value.map((v, i) => cutTo(model[i], v))
  if (!isPlain(model) || !isPlain(value)) return value
  return Object.fromEntries(Object.keys(model).map(key => [key, cutTo(model[key], value[key])]))
}

async function compareConfigs(checkout: string, brokerConfigs: number): Promise<void> {
  const load = (file: string) => import(pathToFileURL(join(checkout, file)).href)
  const oldNode: { ConfigFile: typeof ConfigFile } = await load('dist/main/config/config-file.js')
  const oldBroker: { commandOptions: typeof commandOptions } = await load(
    'broker/dist/options/command-options.js',
  )
  const { nodes, brokers } = configsOf(checkout)
  assert.deepEqual([nodes.length, brokers.length], [3, brokerConfigs])
  for (const text of nodes) {
    const file = save(text)
    const expected = new oldNode.ConfigFile(file).all()
    assert.deepEqual(cutTo(expected, new ConfigFile(file).all()), expected)
  }
  for (const text of brokers) {
    const args = [{ config: save(text) }, NO_LOGGER, () => {}] as const
    const expected = await oldBroker.commandOptions(...args)
    assert.deepEqual(cutTo(expected, await commandOptions(...args)), expected)
  }
}

export function testManuals(versions: readonly Version[]): void {
  for (const version of versions) {
    const withCheckout = (use: (checkout: string) => Promise<void>) => async (t: TestContext) => {
      const checkout = await checkoutOf(COMMITS[version])
      if (checkout === undefined) return t.skip(`the checkout lacks the git history of ${version}`)
      await use(checkout)
    }
    test(`the programs in the store's guide of ${version} print the same`, withCheckout(runGuide))
    test(
      `the configs of ${version} are accepted, with the same values`,
      withCheckout(checkout => compareConfigs(checkout, BROKER_CONFIGS[version] ?? 10)),
    )
  }
}
