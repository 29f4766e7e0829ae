/**
 * Goal: a config means what its writer meant, or is refused with its cause and line; and it finds
 * the data that it has found before. Method: files as people save them, and the values they give.
 * @slow
 */
import assert from 'node:assert/strict'
import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { brokerForm } from '../../../broker/src/options/broker-options.ts'
import { parseDuration, parseMemory } from '../../../src/main/cli/arguments.ts'
import { ConfigFile } from '../../../src/main/config/config-file.ts'
import { checkOptions, type MetastoreOptions } from '../../../src/main/options/options.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const BASE = 'dataDir: data\nobjectStore: file:bucket\n'
const TOKEN = 'a-token-of-the-tests'
const MIB = 1024 * 1024
const start = process.cwd()
/** The working directory. The config is in its folder etc. */
let root: string
let warnings: string[]

beforeEach(async () => {
  root = realpathSync(await temporaryDirectory())
  process.chdir(root)
  warnings = []
  Object.assign(process.env, { HOME: join(root, 'home'), ADMIN_TOKEN: TOKEN })
  Object.assign(process.env, { YEAR: '2026', FLAG: 'true', EMPTY: '', DIGITS: '0'.repeat(16) })
})

afterEach(async () => {
  process.chdir(start)
  await rm(root, { recursive: true })
})

function write(path: string, bytes: string | Uint8Array = ''): string {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, bytes)
  return path
}

/** In a text, § stands for $, which JavaScript would take for its own. */
function config(saved: string | Uint8Array, isForNewCluster = false): ConfigFile {
  const bytes = typeof saved === 'string' ? saved.replaceAll('§', '$') : saved
  const warn = (message: string): void => void warnings.push(message)
  return new ConfigFile(write('etc/c.yaml', bytes), { warn, isForNewCluster })
}

function brokerOptions(saved: string): object {
  return new ConfigFile(write('etc/c.yaml', saved), { broker: brokerForm() }).broker()
}

function places(dataDir: string, bucket: string): MetastoreOptions {
  return { dataDir: join(root, dataDir), objectStore: `file:${join(root, bucket)}` }
}

function refused(saved: string | Uint8Array, message: RegExp): void {
  assert.throws(() => config(saved).all(), { code: 'INVALID_REQUEST', message })
}

// ---------------------------------------------------------------- files and values

test('a file gives the same options however it was saved', () => {
  const yaml = `${BASE}shards: 3\n`
  const json = '"dataDir": "data", "objectStore": "file:bucket", "shards": 3'
  const utf16 = Buffer.from(`\ufeff${yaml}`, 'utf16le')
  for (const saved of [
    `\ufeff${yaml}`,
    yaml.replaceAll('\n', '\r\n'),
    yaml.replaceAll('\n', '\r'),
    utf16,
    utf16.subarray(2),
    Buffer.from(utf16).swap16(),
    Buffer.from(`# für alle\n${yaml}`, 'latin1'),
    `---\n${yaml}---\n`,
    `${BASE}<<: { shards: 3, dataDir: other }\n`,
    `// it's "first"\n{\n\t/* a\n b */ ${json}, // last\n}`,
    `{ "$schema": "http://x//y", ${json} }`,
  ]) {
    assert.deepEqual(config(saved).options(), { ...places('etc/data', 'etc/bucket'), shards: 3 })
  }
  const flow = '{ dataDir: a/*b, objectStore: s3://bkt/p, admin: { token: abcdefgh//ijklmnop } }'
  assert.equal(config(flow).all().admin?.token, 'abcdefgh//ijklmnop')
  assert.deepEqual(warnings, [])
})

test('sizes, durations, quoted numbers and variables have their values', () => {
  for (const [name, written, value] of [
    ['memtableBytesMax', '32 MiB', 32 * MIB],
    ['memtableBytesMax', '64Mi', 64 * MIB],
    ['memtableBytesMax', '"64 mb"', 64e6],
    ['cacheBytesMax', '1.5GiB', 1536 * MIB],
    ['flushIntervalMs', '10m', 600_000],
    ['flushIntervalMs', '1h 30 min', 5_400_000],
    ['flushIntervalMs', '500ms', 500],
    ['flushIntervalMs', '600 000', 600_000],
    ['flushIntervalMs', '600_000', 600_000],
    ['tailIntervalMs', 'null', null],
    ['shards', '"8"', 8],
    ['shards', '§{UNSET:-4}', 4],
    ['shards', '§{EMPTY:-4}', 4],
    ['takeOver', '§{FLAG}', true],
    ['takeOver', 'no', false],
  ] as const) {
    assert.equal(config(`${BASE}${name}: ${written}\n`).options()[name], value, written)
  }
})

test('every option with a default of a number takes it with a unit or in quotes', () => {
  const defaults = checkOptions({ dataDir: 'data', objectStore: 'memory:x' })
  const numbers = Object.entries(defaults).filter(([, value]) => typeof value === 'number')
  assert.ok(numbers.length > 10)
  for (const [name, value] of numbers) {
    const unit = /Ms$/.test(name) ? ' ms' : /Bytes/.test(name) ? ' B' : ''
    const options = config(`${BASE}${name}: "${value}${unit}"`).options()
    assert.equal(options[name as keyof MetastoreOptions], value)
  }
})

test("a quota's names stay text, and its rates take units", () => {
  const saved = 'quotas: [{ user: 007, clientId: on, producerByteRate: 2 MiB }]'
  const quotas = [{ user: '007', clientId: 'on', producerByteRate: 2 * 1024 * 1024 }]
  assert.deepEqual(brokerOptions(saved), { quotas })
})

test("Kafka's configs take units, and keep all digits", () => {
  const saved = 'topicDefaults: { retention.ms: 7d, retention.bytes: 9223372036854775807 }'
  const topicDefaults = { 'retention.ms': 604_800_000, 'retention.bytes': '9223372036854775807' }
  assert.deepEqual(brokerOptions(saved), { topicDefaults })
})

test('what is ambiguous is refused with its cause and line', () => {
  for (const [lines, cause] of [
    ['tailIntervalMs:', /tailIntervalMs has no value/],
    ['garbageIntervalMs: # 5000', /garbageIntervalMs has no value/],
    ['tailIntervalMs: §{EMPTY}', /variable EMPTY, which is empty/],
    ['flushIntervalMs: 600.000', /may mark thousands or decimals/],
    ['flushIntervalMs: 1,5s', /must be milliseconds, or a duration/],
    ['flushIntervalMs: 1M', /must be milliseconds, or a duration/],
    ['cacheBytesMax: 64M', /must be bytes, or a size/],
    ['cacheBytesMax: 10s', /must be bytes, or a size/],
    ['shards: 0', /shards must be an integer/],
    ['shards: 8 // few', /seems to have a comment/],
    ['shards: 8\n  workers 2', /goes on in the next line/],
    ['shards: !env SHARDS', /has a tag/],
    ['shards: {{ count }}', /template/],
    ['shards:\u00a08\nworkers: 1', /no-break space/],
    ['dataDir: other', /dataDir is given twice, first in line 1/],
    ['---\nshards: 8', /a second document/],
    ['// few\nshards: 8', /a comment in YAML begins with #/],
    ['colour: red', /unknown field colour in options; there are dataDir, /],
    ['ioThreads: { max: 1,000 }', /check the commas/],
    ['s3: &a { credentials: *a }', /an alias contains itself/],
    ['http: { port: 70000 }', /http\.port must be/],
  ] as const) {
    refused(`${BASE}${lines}\n`, new RegExp(`line 3: .*${cause.source}`))
  }
  refused(`${BASE}http:\n\tport: 1`, /line 4: it is indented with a tab/)
  refused(Buffer.from('dataDir: müll\n', 'latin1'), /line 1: dataDir has bytes that are not UTF-8/)
  refused('# nothing\n', /is empty/)
  refused(gzipSync(BASE), /compressed/)
})

test('a config has limits', () => {
  refused(`${BASE}#${'x'.repeat(MIB)}`, /larger than the limit of 1 MiB/)
  assert.throws(() => new ConfigFile('/dev/zero'), /larger than the limit/)
  const keys = Array.from({ length: 11_000 }, (_, i) => `k${i}: 1`)
  refused(keys.join('\n'), /more than 10000 values/)
  refused(`a: ${'['.repeat(500_000)}`, /more than 10000 values/)
  refused(`a: ${'['.repeat(40)}${']'.repeat(40)}`, /nested more than 32 levels/)
  refused(`{ "${'k'.repeat(500_000)}": 1 }`, /^.{1,200}$/)
  const levels = Array.from(
    { length: 9 },
    (_, i) => `a${i + 1}: &a${i + 1} [${`*a${i},`.repeat(9)}]`,
  )
  refused(`a0: &a0 x\n${levels.join('\n')}`, /aliases expanded/)
})

test('flags take the units of the config', () => {
  assert.deepEqual(['500ms', '1w', '1.5h'].map(parseDuration), [500, 604_800_000, 5_400_000])
  assert.deepEqual(['500', '2GB', '1 GiB'].map(parseMemory), [500e6, 2e9, 1024 * MIB])
  for (const wrong of ['5', '0s', '5 parsecs']) assert.throws(() => parseDuration(wrong), /such as/)
})

// ---------------------------------------------------------------- secrets

test('a variable is replaced or refused, and never is the token', () => {
  const saved = (token: string): string => `${BASE}admin:\n  token: ${token}\n`
  const tokenOf = (written: string): unknown => config(saved(written)).admin()?.token
  for (const written of ['§ADMIN_TOKEN', '§{ADMIN_TOKEN}', '§{ADMIN_TOKEN:?is missing}']) {
    assert.equal(tokenOf(written), TOKEN)
  }
  assert.equal(tokenOf('§{DIGITS}'), '0'.repeat(16))
  assert.equal(tokenOf('x9§ab-pa§§WORD-§1-§{z'), 'x9$ab-pa$$WORD-$1-${z')
  for (const written of [
    ...['§A_TOKEN_THAT_IS_UNSET', '§a_token_that_is_unset', 'prefix-§A_TOKEN_THAT_IS_UNSET'],
    ...[
      '§(WAYMARK_ADMIN_TOKEN)',
      '§{env:ADMIN_TOKEN}',
      '§{WAYMARK_ADMIN_TOKEN',
      '§env:ADMIN_TOKEN',
    ],
    ...['"%WAYMARK_ADMIN_TOKEN%"', '"{{ .Values.token }}"', '§{{ secrets.TOKEN }}'],
  ]) {
    refused(saved(written), /line 4: admin\.token .*variable/)
  }
})

test('no message shows a secret that a slip has moved', () => {
  const secret = 'doNotTellThisToAnybody'
  process.env.SECRET = secret
  for (const admin of [
    `{ token:${secret} }`,
    `{ port: 1, ${secret} }`,
    `{ token: §${secret} }`,
    `{ token: !${secret} }`,
    `{ port: ${secret}, token: ${TOKEN} }`,
    `{ port: "§{SECRET}", token: ${TOKEN} }`,
  ]) {
    refused(`${BASE}admin: ${admin}`, new RegExp(`^(?!.*${secret}).*line 3`))
  }
})

test('the file of a secret is read as editors save it', () => {
  const saved = `${BASE}admin: { tokenFile: token }`
  const marked = `\ufeff${TOKEN}\r\n`
  for (const bytes of [marked, ` ${TOKEN}`, Buffer.from(marked, 'utf16le')]) {
    write('etc/token', bytes)
    assert.equal(config(saved).admin()?.token, TOKEN)
  }
  write('etc/token', Buffer.alloc(32, 0xe9))
  refused(saved, /line 3: admin\.tokenFile is binary, or neither UTF-8/)
})

test('a node that has data keeps its binary secret', () => {
  const address = 'host: 127.0.0.1, port: 1'
  const members = `listen: { ${address} }, members: [{ nodeId: 1, ${address} }]`
  const saved = `${BASE}cluster: { nodeId: 1, ${members}, secretFile: secret }`
  write('etc/secret', Buffer.from([0x61, 0xe9, 0x62]))
  refused(saved, /cluster\.secretFile is binary/)
  write('etc/data/cluster.json')
  assert.equal(config(saved).options().cluster?.secret, 'a\ufffdb')
  assert.match(warnings.join(), /secretFile is no text/)
})

// ---------------------------------------------------------------- paths

test('paths mean what they mean in a shell', () => {
  for (const [dataDir, bucket, expected] of [
    ['~/a', 'file:~/b', places('home/a', 'home/b')],
    ['§HOME/a', 'file:§{UNSET:-b}', places('home/a', 'etc/b')],
    ['§{YEAR}', `file://${root}/my%20b`, places('etc/2026', 'my b')],
    ['a§§b', 'file:my%20b', places('etc/a$b', 'etc/my%20b')],
  ] as const) {
    assert.deepEqual(config(`dataDir: ${dataDir}\nobjectStore: ${bucket}`).options(), expected)
  }
  for (const path of ['§{EMPTY}/a', '§UNSET/a', '~bob/a', '"a "', 'a,', '“a”', 'C:\\a', 's3://b']) {
    refused(`dataDir: ${path}\nobjectStore: file:b`, /line 1: dataDir /)
  }
  refused('dataDir: a\nobjectStore: file://./no-such-bucket', /line 2: .*names a host/)
})

test('data in a directory that was named letter by letter stays in use', () => {
  for (const name of ['~/a', '$HOME/a', '$UNSET/a', '§{UNSET:-a}'.replace('§', '$')]) {
    write(`etc/${name}/cluster.json`)
    write(`etc/${name}-bucket/cluster/id`)
    const options = config(`dataDir: ${name}\nobjectStore: file:${name}-bucket`).options()
    assert.deepEqual(options, places(`etc/${name}`, `etc/${name}-bucket`))
    assert.equal(warnings.splice(0).filter(one => /where its data lies/.test(one)).length, 2)
  }
})

const json = (more: object = {}): string =>
  JSON.stringify({ dataDir: 'data', objectStore: 'file:bucket', ...more })

test('a config of 0.1.0 has its fields, and its paths begin at the working directory', () => {
  const { options, http } = config(json({ partitions: 2, health: { host: '::', port: 9 } })).all()
  assert.deepEqual(options, { ...places('data', 'bucket'), partitions: undefined, shards: 2 })
  assert.deepEqual([http?.host, http?.port, http?.insecure], ['::', 9, true])
  refused(json({ health: { port: -1 } }), /health\.port must be/)
})

test('a config that any version reads goes where its data is', () => {
  const [working, beside] = [places('data', 'bucket'), places('etc/data', 'etc/bucket')]
  assert.deepEqual(config(json()).options(), beside)
  write('bucket/cluster/id')
  assert.deepEqual(config(json(), true).options(), working)
  write('data/cluster.json', '{"domains":[]}')
  assert.deepEqual(config(json()).options(), working)
  assert.match(warnings.join(), /relative paths begin at the working directory/)
  assert.deepEqual(config(json(), true).options(), beside)
  const clusterId = crypto.randomUUID()
  assert.deepEqual(config(json({ clusterId })).options(), { ...beside, clusterId })
  refused(json({ shards: 8 }), /dataDir may begin at .*; write absolute paths/)
  warnings = []
  assert.deepEqual(config(BASE).options(), beside)
  assert.match(warnings.join(), /where it has a cluster/)
  write('etc/data/cluster.json')
  refused(json(), /dataDir may begin at/)
  write('data/cluster.json', '{"shards":[]}')
  assert.deepEqual(config(json()).options(), beside)
})

test("a broker's paths begin at its config, unless its data is at the working directory", () => {
  const saved = `{ "metastore": ${json()} }`
  assert.deepEqual(config(saved).broker(), { metastore: places('etc/data', 'etc/bucket') })
  write('data/cluster.json', '{}')
  assert.deepEqual(config(`// mine\n${saved}`).broker(), { metastore: places('data', 'bucket') })
  assert.deepEqual(config(saved).bucket(), { objectStore: places('', 'bucket').objectStore })
  refused(saved, /is the config of a broker/)
})

test("the warning says why a broker's paths begin at the working directory", () => {
  const saved = `{ "metastore": ${json()} }`
  for (const [file, reason] of [
    ['bucket/cluster/any', /a bucket there, which may be another store's; write absolute/],
    ['data/cluster.json', /dataDir has a cluster there; write absolute/],
    ['etc/data/cluster.json', /a cluster there, and the one at .*etc is ignored; write absolute/],
  ] as const) {
    write(file, '{}')
    assert.deepEqual(config(saved).broker(), { metastore: places('data', 'bucket') })
    assert.match(warnings.splice(0).join(), reason)
  }
})
