/**
 * Goal: what a release offered to programs and operators is offered by every later one.
 * Method: surface/ has a record of each release, which is compared with what this checkout offers.
 * The comparison is tried on made-up losses, so that it is known to find them.
 * @slow
 */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { lossesOf } from './surface/losses.ts'
import { readRecords } from './surface/records.ts'
import { Release } from './surface/release.ts'
import { surfaceOf } from './surface/surface.ts'
import { typeLines } from './surface/types.ts'

const release = new Release()
const present = await surfaceOf(release)
const records = readRecords()
const versions = [...records.keys()]
const recordOf = (version: string): string[] => records.get(version) ?? assert.fail(version)

for (const version of versions) {
  test(`nothing that ${version} offered is gone`, () => {
    assert.deepEqual(lossesOf(recordOf(version), present), [])
  })
}

test('each release has a record', () => {
  for (const version of ['0.1.0', '0.2.0', release.version]) {
    assert.ok(versions.includes(version), `record ${version} with: npm run dev -- surface`)
  }
})

test('a loss of each kind is found and named', () => {
  const losses = [
    'bin waymark-broker',
    'channel waymark:leader',
    'command waymark -V',
    'command waymark restore --partial',
    'command waymark restore --checkpoint optional',
    'command waymark-broker --config',
    'config waymark partitions',
    'config waymark health.port',
    'config waymark-broker listen.port',
    'error READ_ONLY',
    'export waymark ObjectBuilder',
    'metric waymark_log_bytes',
    'metric waymark_calls_total {code}',
    'route /healthz',
    'route /status .partitions',
    'type waymark Metastore .collectGarbage (0) .dryRun',
    'type waymark ReadReplica .partitionCount',
    'type waymark RestoredDomain',
    'value waymark Metastore .restore',
  ]
  const released = [...recordOf('0.1.0'), ...recordOf('0.2.0')]
  for (const loss of losses) {
    const isLost = (line: string): boolean =>
      `${line} `.startsWith(`${loss} `) || `type ${line.split(' -> ')[1]}` === loss
    const rest = present.filter(line => !isLost(line))
    const found = lossesOf(released, rest)
    assert.ok(found.includes(loss), `${loss} is not among: ${found}`)
  }
})

test('a change of a type is a loss only if it breaks programs', async t => {
  const directory = await temporaryDirectory()
  t.after(() => rmSync(directory, { recursive: true }))
  const source = `
    interface Row { key: string; next?: Row; extra: unknown }
    export interface Status { role: 'leader' | 'follower'; leader?: number }
    export class Store {
      get(key: string | number, options?: { limit?: number }): Promise<Row[]> { throw key }
      status(): Status { throw 0 }
    }`
  const changes: [from: string | RegExp, to: string, losses: string[]][] = [
    ['', '', []],
    [/Row/g, 'Renamed', []],
    ['limit?: number', 'limit?: number; added?: string', []],
    ['leader?:', 'leader:', []],
    ['unknown', 'any', []],
    ['unknown', 'string', ['Store .get () Promise <0> [] .extra unknown']],
    ['key: string;', '', ['Store .get () Promise <0> [] .key']],
    ['string | number', 'string', ['Store .get (0) number']],
    ['limit?:', 'limit:', ['Store .get (1) .limit undefined']],
    ['options?:', 'options:', ['Store .get (1) undefined']],
    [" | 'follower'", '', ['Status .role "follower"']],
    ['status()', 'private status()', ['Store .status']],
    ['): Status', "): Omit<Status, 'leader'>", ['Store .status () .leader']],
  ]
  const checkout = join(directory, 'checkout')
  mkdirSync(checkout)
  const compilerOptions = { strict: true, types: [], lib: ['es2023'] }
  writeFileSync(join(checkout, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
  const modules = new Map(changes.map((_, i) => [`v${i}`, join(checkout, `v${i}.ts`)]))
  for (const [i, [from, to]] of changes.entries()) {
    writeFileSync(join(checkout, `v${i}.ts`), source.replace(from, to))
  }
  const lines = typeLines(checkout, modules, directory)
  const linesOf = (i: number): string[] =>
    lines.filter(line => line.startsWith(`type v${i} `)).map(line => line.replace(/\bv\d+\b/g, 'v'))
  for (const [i, [, to, losses]] of changes.entries()) {
    const wanted = losses.map(loss => `type v ${loss}`)
    assert.deepEqual(lossesOf(linesOf(0), linesOf(i)), wanted, to)
  }
})
