/**
 * Filled stores, one folder for each kind and size, which later runs can reuse. A run never opens
 * such a folder. It opens a copy, in which the files that never change are hard links. Waymark
 * truncates the tables that leave its local cache, so these must not be links: a filled store has
 * no local cache, and each copy gets one with all tables of the bucket.
 *
 * Waymark is filled by commits, in the order of time, and keeps the levels that its own compactions
 * leave. A larger store grows from a copy of the next smaller one. The peers are loaded in key
 * order, which gives them full pages and tables that do not overlap: their best case.
 */
import { existsSync } from 'node:fs'
import { copyFile, link, mkdir, mkdtemp, readdir, rename, rm } from 'node:fs/promises'
import { dirname, join, sep } from 'node:path'
import type { MetastoreOptions } from '../../src/index.ts'
import { WAYMARK } from '../harness/measure.ts'
import { Metastore } from '../harness/measured-store.ts'
import { loadPeer } from '../store/peers/peers.ts'
import { settle, untilIdle } from './background.ts'
import { append, groupsOf, type Shape } from './extents.ts'
import { newRows, writeRow } from './peer-rows.ts'

/** These options save work and disk space, and do not change the tables. */
const FILLING = { durability: 'os', tailIntervalMs: null, garbageDelayMs: 0 } as const
/** Garbage is collected after each step of so many extents in a partition. */
const STEP_LENGTH = 2500
const BATCH_ROWS = 10_000
/** The tables of Waymark and RocksDB, and the data of lmdb. */
const DATA_FILE = /\.sst$|data\.mdb$/
const BUCKET = 'bucket'
const DATA_DIR = 'data'
const LOCAL_CACHE = join(DATA_DIR, 'cache')

/** Opens the metastore in a folder, with the default options but for the given ones. */
export function openMetastore(
  folder: string,
  options: Partial<MetastoreOptions> = {},
): Promise<Metastore> {
  const objectStore = `file:${join(folder, BUCKET)}`
  return Metastore.open({ dataDir: join(folder, DATA_DIR), objectStore, ...options })
}

/** The files that a store's lookups read. For Waymark they are the tables in its local cache. */
export async function dataFilesOf(folder: string): Promise<string[]> {
  const names = await readdir(folder, { recursive: true })
  const local = names.filter(name => DATA_FILE.test(name) && !name.startsWith(BUCKET + sep))
  return local.map(name => join(folder, name))
}

export class FilledStores {
  readonly #folder: string
  readonly #copies: string

  /** @param copies the folder for copies */
  constructor(folder: string, copies: string) {
    this.#folder = folder
    this.#copies = copies
  }

  /**
   * Fills the store unless it exists.
   * @param store WAYMARK, or the name of a peer
   * @param isCompressed whether a peer gets the default compression of its binding
   * @returns its folder
   */
  async fill(store: string, shape: Shape, isCompressed = false): Promise<string> {
    const name = `${prefixOf(store, shape)}${shape.length}${isCompressed ? '-compressed' : ''}`
    const folder = join(this.#folder, name)
    if (existsSync(folder)) return folder
    console.log(`Filling ${store} with ${shape.partitions * shape.length} extents.`)
    await mkdir(this.#folder, { recursive: true })
    // The folder gets its name last, so that no run finds a store that is half filled.
    const unfinished = await mkdtemp(join(this.#folder, 'unfinished-'))
    try {
      if (store === WAYMARK) await this.#grow(unfinished, shape)
      else await loadPeerStore(unfinished, store, shape, isCompressed)
      await rm(join(unfinished, LOCAL_CACHE), { recursive: true, force: true })
      await rename(unfinished, folder)
    } catch (error) {
      // The process of another build may have been quicker.
      if (!existsSync(folder)) throw error
    } finally {
      await rm(unfinished, { recursive: true, force: true })
    }
    return folder
  }

  /** @returns the folder of a new copy of the filled store */
  async copy(store: string, shape: Shape): Promise<string> {
    const copy = await mkdtemp(join(this.#copies, 'copy-'))
    await copyStore(await this.fill(store, shape), copy)
    return copy
  }

  async #grow(folder: string, shape: Shape): Promise<void> {
    const prefix = prefixOf(WAYMARK, shape)
    const names = (await readdir(this.#folder)).filter(name => name.startsWith(prefix))
    const lengths = names.map(name => Number(name.slice(prefix.length)))
    const start = Math.max(0, ...lengths.filter(length => length < shape.length))
    if (start > 0) await copyStore(join(this.#folder, `${prefix}${start}`), folder)
    await using store = await openMetastore(folder, FILLING)
    const groups = groupsOf(store, shape.partitions)
    for (let from = start; from < shape.length; from += STEP_LENGTH) {
      await store.collectGarbage()
      await append(store, groups, [from, Math.min(shape.length, from + STEP_LENGTH)])
    }
    await settle(store)
    await store.collectGarbage()
  }
}

function prefixOf(store: string, { partitions }: Shape): string {
  return `${store.split('/').at(-1)}-${partitions}x`
}

async function loadPeerStore(
  folder: string,
  name: string,
  shape: Shape,
  isCompressed: boolean,
): Promise<void> {
  const peer = loadPeer(name, true)
  const open = (isCompressed && peer.openCompressed) || peer.open
  const store = await open(folder)
  const count = shape.partitions * shape.length
  const rows = newRows(Math.min(BATCH_ROWS, count))
  for (let next = 0; next < count; ) {
    rows.length = Math.min(rows.length, count - next)
    for (const row of rows) writeRow(row, Math.floor(next / shape.length), next++ % shape.length)
    await store.putBatch(rows)
  }
  await store.close()
  // RocksDB turns its log into tables when it is opened again.
  const reopened = await open(folder)
  await untilIdle(100)
  await reopened.close()
}

async function copyStore(from: string, to: string): Promise<void> {
  await linkOrCopyAll(from, to)
  const bucket = join(from, BUCKET)
  if (!existsSync(bucket)) return
  // A table has the same path in the local cache as in the bucket.
  for (const name of await readdir(bucket, { recursive: true })) {
    if (!DATA_FILE.test(name)) continue
    const cached = join(to, LOCAL_CACHE, name)
    await mkdir(dirname(cached), { recursive: true })
    await copyFile(join(bucket, name), cached)
  }
}

async function linkOrCopyAll(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true })
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)]
    if (entry.isDirectory()) await linkOrCopyAll(source, target)
    else if (!DATA_FILE.test(entry.name)) await copyFile(source, target)
    // A link fails across file systems.
    else await link(source, target).catch(() => copyFile(source, target))
  }
}
