/**
 * The case `lookup` on SlateDB: the same rows in the same runs, the same lookups, and caches of the
 * same sizes. A stand-in for S3 on loopback counts the gets of tables and their bytes.
 *
 * `seek` finds the last key up to an offset, as a lookup must. `get` is given the extent's exact
 * key, which no caller knows: it shows the least that a read costs.
 */

import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, readdir, readFile, rename, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { ByteWriter, toHex } from '../../src/codec/bytes.ts'
import { KeyBuilder, keyNumber } from '../../src/codec/keys.ts'
import { decodeExtent } from '../../src/codec/rows.ts'
import { formatUuid } from '../../src/codec/uuid.ts'
import { MockS3 } from '../../test/s3/mock-s3.ts'
import { adopt, kill } from '../harness/child.ts'
import type { Run } from '../harness/suite.ts'
import { OFFSETS } from './formula.ts'
import type { LargeStore } from './large-store.ts'
import { cachesOf } from './limits.ts'
import { Rows, tpOf } from './rows.ts'
import { type Figures, type Lookup, lookupsOf, type SceneSettings } from './scene.ts'

export const SLATEDB = 'slatedb'
const VERSION = '0.17.0'
const SCRIPT = fileURLToPath(new URL('../../../bench/cold/slatedb_rows.py', import.meta.url))
/** A table's index is read whole. With smaller blocks the indexes do not fit their cache. */
const BLOCK_KIB = 16
/** The unit of its cache on disk; 0: no such cache. The default, 4 MiB, is for scans. */
const PART_KIBS = [0, 16, 64]
const CHUNK_BYTES = 1024 * 1024

type Python = ChildProcess & { stdin: Writable; stdout: Readable }

/**
 * Installs SlateDB, or tells the set-up why it cannot.
 * @param stores keeps the virtual environment and SlateDB's tables for later runs
 */
export async function slateDb(run: Run, stores: string) {
  const python = join(stores, `slatedb-${VERSION}`, 'bin/python')
  try {
    await install(python)
  } catch (error) {
    return void run.lacks(SLATEDB, `${VERSION} is not installed: ${error}`)
  }
  run.uses({ name: SLATEDB, version: VERSION, settings: `blocks of ${BLOCK_KIB} KiB` })
  return (large: LargeStore, settings: SceneSettings) => lookups(python, large, settings, stores)
}

async function lookups(
  python: string,
  large: LargeStore,
  settings: SceneSettings,
  stores: string,
): Promise<Figures> {
  const tables = join(stores, `slatedb-${VERSION}-${BLOCK_KIB}-of-${basename(large.folder)}`)
  const kept = `${tables}-${large.from.clusterId.slice(0, 8)}`
  if (!existsSync(kept)) await rename(await write(python, large, settings.folder), kept)
  const figures: Figures = {}
  for (const call of ['seek', 'get']) {
    for (const partKiB of PART_KIBS) {
      const { gets, kB } = await read(python, kept, large, settings, { call, partKiB })
      const name = partKiB > 0 ? `${call}Disk${partKiB}` : call
      Object.assign(figures, { [`${name}Gets`]: gets, [`${name}KB`]: kB })
    }
  }
  return figures
}

async function install(python: string): Promise<void> {
  const run = promisify(execFile)
  if (!existsSync(python)) await run('python3', ['-m', 'venv', join(python, '../..')])
  await run(python, ['-m', 'pip', 'install', '--only-binary', ':all:', `slatedb==${VERSION}`])
}

function start(python: string, job: object): Python {
  // Its client of S3 must find nothing of this machine's.
  const env = { AWS_EC2_METADATA_DISABLED: 'true' }
  const stdio = ['pipe', 'pipe', 'inherit'] as const
  return adopt(spawn(python, [SCRIPT, JSON.stringify(job)], { env, stdio: [...stdio] })) as Python
}

/** @returns the folder of the tables */
async function write(python: string, large: LargeStore, parent: string): Promise<string> {
  const folder = await mkdtemp(join(parent, 'tables-'))
  const child = start(python, { step: 'write', folder, blockKiB: BLOCK_KIB })
  const [[code]] = await Promise.all([once(child, 'exit'), pipeline(chunksOf(large), child.stdin)])
  assert.equal(code, 0, 'SlateDB has not written the rows')
  return folder
}

function* chunksOf({ formula, shape }: LargeStore): Generator<Uint8Array> {
  const rows = new Rows(formula, 0)
  const out = new ByteWriter(CHUNK_BYTES)
  let first = 0
  for (const { rounds } of shape.runs) {
    for (const _ of rows.of(first, first + rounds)) {
      out.u8(rows.key.length).u8(rows.value.length).raw(rows.key).raw(rows.value.view())
      if (out.length < CHUNK_BYTES) continue
      yield out.view().slice()
      out.reset()
    }
    out.u8(0).u8(0)
    first += rounds
  }
  yield out.view()
}

/** @returns the mean cost of a lookup */
async function read(
  python: string,
  tables: string,
  large: LargeStore,
  settings: SceneSettings,
  { call, partKiB }: { call: string; partKiB: number },
): Promise<{ gets: number; kB: number }> {
  const cost = { gets: 0, kB: 0 }
  const s3 = await serve(tables, bytes => {
    cost.gets++
    cost.kB += bytes / 1000
  })
  const child = start(python, {
    step: 'read',
    call,
    partBytes: partKiB * 1024,
    folder: await mkdtemp(join(settings.folder, 'cache-')),
    ...cachesOf(settings.cacheShare),
    s3: {
      aws_endpoint: s3.endpoint,
      aws_allow_http: 'true',
      aws_bucket: 'bucket',
      aws_region: 'us-east-1',
      aws_access_key_id: 'dummy',
      aws_secret_access_key: 'dummy',
    },
  })
  try {
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    const find = async ({ partition, round }: Lookup): Promise<void> => {
      const offset = round * OFFSETS + (call === 'seek' ? 7 : 0)
      child.stdin.write(
        `${toHex(new KeyBuilder().extent(tpOf(large.formula, partition), offset))}\n`,
      )
      const { value: line = assert.fail('SlateDB has ended') } = await lines.next()
      large.formula.expect(extentIn(line), partition, round)
    }
    const { warming, counted } = lookupsOf(large, settings.isSmall)
    for (const one of warming) await find(one)
    Object.assign(cost, { gets: 0, kB: 0 })
    for (const one of counted) await find(one)
    return { gets: cost.gets / counted.length, kB: cost.kB / counted.length }
  } finally {
    await kill(child)
    await s3.close()
  }
}

async function serve(tables: string, onGet: (bytes: number) => void): Promise<MockS3> {
  const s3: MockS3 = await MockS3.listen({
    answer(call) {
      const answer = s3.perform(call)
      if (call.operation === 'get' && call.key.endsWith('.sst')) onGet(answer.body?.length ?? 0)
      return answer
    },
  })
  for (const key of await readdir(tables, { recursive: true })) {
    if (!(await stat(join(tables, key))).isFile()) continue
    const bytes = await readFile(join(tables, key))
    s3.objects.set(key, { bytes, headers: { etag: '"written"' }, at: new Date() })
  }
  return s3
}

/** @param line a key and a value in hex */
function extentIn(line: string): object {
  const [key, value] = line.split(' ').map(hex => Buffer.from(hex, 'hex'))
  const { logBytes: _, logExtents: __, objectId, ...row } = decodeExtent(key, value)
  return { ...row, baseOffset: keyNumber(key), objectId: formatUuid(objectId) }
}
