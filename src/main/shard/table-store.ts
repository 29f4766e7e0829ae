/**
 * The tables of all shards as main sees them: their memory (index, filters, bounds), which all
 * threads share, and their files in the local cache, each within a budget. When a worker's read
 * misses a part of a table, a task of the I/O pool fetches it.
 *
 * Tables are opened whole while all of them fit into the budget. Otherwise they are opened paged,
 * but for those whose key filters commits need (tables/table-forms.ts).
 *
 * Invariants
 *  1. A table's memory is posted to its worker before any record that needs it: the install of a
 *     manifest that names the table, the answer to a fetch, or a read that warms the block cache.
 *  2. Every fetch of a worker is answered once, with bytes or with an error, also when the bucket
 *     fails and when the metastore closes: the worker's request waits for that.
 */
import type { Priority } from '../../api.ts'
import { tableKey } from '../../codec/bucket/bucket-layout.ts'
import { getTable, type Manifest, type TableDescription } from '../../codec/bucket/manifest.ts'
import type { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { MetastoreError } from '../../codec/errors.ts'
import type {
  BuiltTable,
  Caching,
  FileRange,
  IoResults,
  IoTask,
} from '../../shared/bucket/io-tasks.ts'
import { freeBuffer } from '../../shared/memory/bulk-bytes.ts'
import { PRIORITIES } from '../../shared/priority.ts'
import {
  needsKeyFilter,
  opensPaged,
  servesCommits,
  wholeBytesOf,
} from '../../shared/tables/table-forms.ts'
import { type BlockSource, TableHandle } from '../../shared/tables/table-handle.ts'
import { TableMemory } from '../../shared/tables/table-memory.ts'
import { putAnswer, putErrorAnswer, REQUEST } from '../../shared/threads/messages.ts'
import { OpenTables } from '../../shared/view/open-tables.ts'
import type { Logger } from '../base/logger.ts'
import type { CheckedOptions } from '../options/options.ts'
import type { IoRunner } from '../threads/io-pool.ts'
import { type Ticket, withTicket } from '../threads/io-ticket.ts'
import type { WorkerLink } from '../threads/worker-link.ts'
import { CacheFill } from './cache-fill.ts'
import { Clock, LocalCache } from './local-cache.ts'
import type { ShardSharing } from './shard-sharing.ts'

/** When not all tables fit, whole ones may take this part of the memory. */
const WHOLE_SHARE: number = 3 / 4

/** The shard that has a table, and the link to its worker. */
export interface TableOwner {
  readonly number: number
  readonly uuid: string
  readonly link: WorkerLink
}

/** A worker's fetch, until it is answered. */
interface Fetching extends Ticket {
  readonly priority: Priority
}

interface Entry {
  readonly owner: TableOwner
  readonly handle: TableHandle
  fill?: CacheFill
}

export class TableStore {
  readonly cache: LocalCache
  readonly #io: IoRunner
  readonly #caching: Caching
  readonly #memoryBytesMax: number
  readonly #cacheBytesMax: number
  readonly #logger: Logger
  /** The tables of all versions, by name. */
  readonly #entries = new Map<string, Entry>()
  /** Those with memory. */
  readonly #clock = new Clock<Entry>(({ handle }) => handle.memory?.takeUsed() ?? false)
  /** The memory of tables that were written and that no installed manifest names yet, by name. */
  readonly #fresh = new Map<string, TableMemory>()
  /** By fetchKey(). */
  readonly #fetching = new Map<string, Fetching>()
  /** About what all tables would take if they were whole. */
  #wantedBytes = 0
  /** Bytes of the files of all tables. */
  #fileBytes = 0
  /** The part of memoryBytes that whole tables have. */
  #wholeBytes = 0
  memoryBytes = 0
  /** Bytes that reads have fetched from the bucket. */
  fetchedBytes = 0
  /** Blocks and tables in the local cache that failed their check and were fetched again. */
  damagedReads = 0
  fetches = 0
  /** By shard; set when the store is shared. */
  sharing: ((shard: number) => ShardSharing) | undefined

  /** @param onEvicted see LocalCacheOptions */
  constructor(
    io: IoRunner,
    cacheDirectory: string,
    options: Pick<CheckedOptions, 'cacheBytesMax' | 'tableMemoryBytesMax' | 'logger'>,
    onEvicted: (name: string) => void,
  ) {
    this.#io = io
    this.#caching = { cacheDirectory, cacheBytesMax: options.cacheBytesMax }
    this.#memoryBytesMax = options.tableMemoryBytesMax
    this.#cacheBytesMax = options.cacheBytesMax
    this.#logger = options.logger
    this.cache = new LocalCache({
      directory: cacheDirectory,
      bytesMax: options.cacheBytesMax,
      takeUsed: name => this.#entries.get(name)?.handle.memory?.takeFileUsed() ?? false,
      isFavoured: name => {
        const table = this.#entries.get(name)?.handle.description
        return table === undefined ? this.#fresh.has(name) : servesCommits(table)
      },
      onEvicted: name => {
        onEvicted(name)
        const entry = this.#entries.get(name)
        if (entry === undefined) return
        forget(entry.owner, name, false)
        this.sharing?.(entry.owner.number).fileEvicted()
      },
      logger: options.logger,
    })
  }

  /** The tables of a committed manifest, for reads on this thread. */
  tablesOf(owner: TableOwner, manifest: Manifest, blocks: BlockSource): OpenTables {
    const { tables, lastSequence } = manifest
    return OpenTables.of(tables, table => this.#handleOf(owner, table, blocks), lastSequence)
  }

  #handleOf(owner: TableOwner, table: TableDescription, blocks: BlockSource): TableHandle {
    const name = tableKey(table)
    const entry = this.#entries.get(name) ?? { owner, handle: new TableHandle(table, blocks) }
    if (!this.#entries.has(name)) {
      this.#wantedBytes += wholeBytesOf(table)
      this.#fileBytes += table.sizeBytes
    }
    this.#entries.set(name, entry)
    const fresh = this.#fresh.get(name)
    if (fresh !== undefined) this.#setMemory(entry, fresh)
    this.#fresh.delete(name)
    return entry.handle
  }

  /** A table was written into the bucket, and into the local cache if it fits. */
  add(owner: TableOwner, { description, memory, cachedBytes }: BuiltTable): void {
    const name = tableKey(description)
    post(owner, name, memory, description.level === 0)
    this.#fresh.set(name, new TableMemory(memory, name))
    if (cachedBytes > 0) this.cache.added(name, cachedBytes)
  }

  /** A table that was added will be in no manifest. */
  discard(owner: TableOwner, { description }: BuiltTable): void {
    const name = tableKey(description)
    if (this.#fresh.delete(name)) forget(owner, name, true)
  }

  /** Main has opened a table by itself: now all threads share the memory that it has made. */
  opened({ name }: TableHandle, memory: TableMemory): void {
    const entry = this.#entries.get(name)
    if (entry === undefined) return
    this.#setMemory(entry, memory)
    post(entry.owner, name, memory.memory, false)
  }

  /** An attached thread has opened a table. If the table has a memory by now, that one stays. */
  adopt(name: string, memory: SharedArrayBuffer): void {
    const handle = this.#entries.get(name)?.handle
    if (handle === undefined || handle.memory !== undefined) return
    this.opened(handle, new TableMemory(memory, name))
  }

  /** Drops the tables that the new manifest does not name. Reads that have begun may finish. */
  removeGone(before: Manifest, after: Manifest): void {
    const kept = new Set(after.tables.map(tableKey))
    for (const name of before.tables.map(tableKey)) {
      const entry = this.#entries.get(name)
      if (kept.has(name)) continue
      if (entry !== undefined) {
        this.#dropMemory(entry)
        this.#wantedBytes -= wholeBytesOf(entry.handle.description)
        this.#fileBytes -= entry.handle.description.sizeBytes
      }
      this.#entries.delete(name)
      this.cache.remove(name)
    }
  }

  #setMemory(entry: Entry, memory: TableMemory): void {
    this.#dropMemory(entry)
    entry.handle.memory = memory
    this.#clock.add(entry)
    this.sharing?.(entry.owner.number).viewChanged()
    this.memoryBytes += memory.sizeBytes
    if (!memory.isPaged) this.#wholeBytes += memory.sizeBytes
    while (this.memoryBytes > this.#memoryBytesMax) {
      const evicted = this.#clock.evict(entry, this.#firstToGo())
      if (evicted === undefined) return
      this.#dropMemory(evicted)
      forget(evicted.owner, evicted.handle.name, true)
    }
  }

  /** A whole memory that comes back paged frees the most, and is missed the least. */
  #firstToGo(): (entry: Entry) => boolean {
    const isWhole = ({ handle }: Entry): boolean => handle.memory?.isPaged === false
    const isSpare = (one: Entry): boolean => isWhole(one) && !needsKeyFilter(one.handle.description)
    for (const entry of this.#entries.values()) if (isSpare(entry)) return isSpare
    const areTooMany = this.#wholeBytes > this.#memoryBytesMax * WHOLE_SHARE
    return entry => isWhole(entry) === areTooMany
  }

  /** The memory that further whole tables may take; infinite while all tables fit whole. */
  get wholeRoomBytes(): number {
    if (this.#wantedBytes <= this.#memoryBytesMax) return Number.POSITIVE_INFINITY
    return this.#memoryBytesMax * WHOLE_SHARE - this.#wholeBytes
  }

  /** Frees the memory of all tables. Nothing is read afterwards. */
  release(): void {
    for (const entry of this.#entries.values()) this.#dropMemory(entry)
    this.#fresh.clear()
  }

  #dropMemory(entry: Entry): void {
    const { handle } = entry
    if (handle.memory === undefined) return
    this.memoryBytes -= handle.memory.sizeBytes
    if (!handle.memory.isPaged) this.#wholeBytes -= handle.memory.sizeBytes
    handle.memory = undefined
    this.#clock.remove(entry)
    this.sharing?.(entry.owner.number).viewChanged()
  }

  /** The version of a table's format, for which it may have to be opened. Undefined: it is gone. */
  async versionOf(table: TableDescription): Promise<number | undefined> {
    const name = tableKey(table)
    const owner = this.#entries.get(name)?.owner
    if (owner === undefined) return undefined
    const memory = await this.#open(owner, table, { priority: 'upkeep', rerank: undefined })
    return new TableMemory(memory, name).version
  }

  /** A worker misses a part of a table: see messages.ts. */
  onFetch(owner: TableOwner, reader: ByteReader): void {
    const fetch = reader.varint()
    const fetching: Fetching = { priority: PRIORITIES[reader.u8()], rerank: undefined }
    this.#fetching.set(fetchKey(owner, fetch), fetching)
    const isDamaged = reader.u8() === 1
    const offset = reader.varint()
    const length = reader.varint()
    const table = getTable(reader)
    this.fetches++
    if (isDamaged) {
      this.damagedReads++
      this.#logger.warn(
        { table: tableKey(table), offset },
        'a cached table is corrupt, and is fetched again',
      )
    }
    const answer = (put: (out: ByteWriter) => void): void => {
      this.#fetching.delete(fetchKey(owner, fetch))
      put(owner.link.begin(REQUEST.fetched, owner.number, undefined).varint(fetch))
      owner.link.send(undefined)
    }
    const part =
      length === 0
        ? this.#open(owner, table, fetching)
        : this.#fetch(owner, table, { offset, length }, fetching)
    void part.then(
      result => {
        const isBytes = result instanceof Uint8Array
        if (!isBytes) owner.link.post({ fetch, memory: result })
        answer(out => putAnswer(out, () => isBytes && out.raw(result)))
        // Left to the collector, fetched bytes cause a full collection every few seconds.
        if (isBytes) freeBuffer(result.buffer as ArrayBuffer)
      },
      error => answer(out => putErrorAnswer(out, asMetastoreError(error))),
    )
  }

  /** The requests that wait for a fetch have changed: see messages.ts. */
  onRerank(owner: TableOwner, reader: ByteReader): void {
    const fetching = this.#fetching.get(fetchKey(owner, reader.varint()))
    fetching?.rerank?.(reader.remaining > 0 ? PRIORITIES[reader.u8()] : undefined)
  }

  #run<T extends IoTask>(task: T, fetching: Fetching): Promise<IoResults[T['type']]> {
    return this.#io.run(withTicket<T>({ ...task, priority: fetching.priority }, fetching))
  }

  async #open(
    { uuid: reader }: TableOwner,
    table: TableDescription,
    fetching: Fetching,
  ): Promise<SharedArrayBuffer> {
    const name = tableKey(table)
    const known = this.#entries.get(name)?.handle.memory
    // All threads must share one memory: it says where the block cache has the table's blocks.
    if (known !== undefined) return known.memory
    const isPaged = opensPaged(table, this.wholeRoomBytes)
    const task = { reader, table, ...this.#caching, isPaged }
    const opened = await this.#run({ type: 'openTable', ...task }, fetching)
    const { memory, fetchedBytes, cachedBytes } = opened
    this.fetchedBytes += fetchedBytes
    if (cachedBytes > 0) this.#cached(table, table.sizeBytes - cachedBytes, cachedBytes)
    const entry = this.#entries.get(name)
    // If no installed manifest names the table any more, only the worker keeps its memory.
    if (entry === undefined) return memory
    if (entry.handle.memory !== undefined) return entry.handle.memory.memory
    this.#setMemory(entry, new TableMemory(memory, name))
    return memory
  }

  async #fetch(
    { uuid: reader }: TableOwner,
    table: TableDescription,
    range: FileRange,
    fetching: Fetching,
  ): Promise<Uint8Array> {
    const around = this.#around(table, range)
    const task = { reader, table, ...range, around, ...this.#caching }
    const bytes = await this.#run({ type: 'fetchBlocks', ...task }, fetching)
    this.fetchedBytes += around.length
    this.#cached(table, around.offset, around.length)
    return bytes
  }

  /** Whether the local cache and the memory for tables have room for all of them. */
  get allFit(): boolean {
    return this.#fileBytes <= this.#cacheBytesMax && this.#wantedBytes <= this.#memoryBytesMax
  }

  /** The range to fetch: the missed one, or its group of blocks while all tables fit the caches. */
  #around(table: TableDescription, range: FileRange): FileRange {
    const entry = this.#entries.get(tableKey(table))
    const memory = entry?.handle.memory
    if (!this.allFit || entry === undefined || memory?.isPaged !== false) return range
    entry.fill ??= new CacheFill()
    return entry.fill.around(memory, range) ?? range
  }

  #cached(table: TableDescription, offset: number, length: number): void {
    // The I/O thread writes no range that is larger than the cache (io/cache-files.ts).
    if (length > this.#cacheBytesMax) return
    const name = tableKey(table)
    this.cache.addedRange(name, table.sizeBytes, offset, length)
    // A read that began before a compaction may still fetch from the tables that it replaced.
    if (!this.#entries.has(name) && !this.#fresh.has(name)) this.cache.remove(name)
  }
}

/** Each worker numbers its own fetches. */
function fetchKey({ number }: TableOwner, fetch: number): string {
  return `${number}/${fetch}`
}

/** The worker takes the memory before its next request: main may be too busy to answer a fetch. */
function post(
  owner: TableOwner,
  table: string,
  memory: SharedArrayBuffer,
  isFlushed: boolean,
): void {
  owner.link.post({ table, memory, isFlushed })
  owner.link.begin(REQUEST.posted, owner.number, undefined)
  owner.link.send(undefined)
}

/** Tells the worker to drop the memory of a table, or to close its file. */
function forget({ link, number }: TableOwner, table: string, isMemory: boolean): void {
  const out = link.begin(REQUEST.forget, number, undefined)
  out.u8(isMemory ? 1 : 0).text(table)
  link.send(undefined)
}

function asMetastoreError(error: unknown): MetastoreError {
  if (error instanceof MetastoreError) return error
  const message = error instanceof Error ? error.message : String(error)
  return new MetastoreError('UNAVAILABLE', `a table could not be read: ${message}`)
}
