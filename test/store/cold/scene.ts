/** A store that is larger than its caches, behind a bucket whose gets of tables a test controls. */
import { readdirSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { OFFSETS } from '../../../bench/cold/formula.ts'
import { LargeStore } from '../../../bench/cold/large-store.ts'
import type { Shape } from '../../../bench/cold/shapes.ts'
import { Metastore, type MetastoreOptions, type ObjectStore } from '../../../src/index.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { directoryInMemory } from '../../support/temporary-directory.ts'

export class Bucket extends MemoryObjectStore {
  gets = 0
  bytes = 0
  /** Gets that are under way. */
  waiting = 0
  /** Each get of a table waits for its result. */
  delay: () => Promise<unknown> | undefined = () => undefined

  override async get(...[key, options]: Parameters<ObjectStore['get']>) {
    const bytes = await super.get(key, options)
    if (!key.endsWith('.sst')) return bytes
    this.gets++
    this.bytes += bytes?.length ?? 0
    this.waiting++
    try {
      await this.delay()
    } finally {
      this.waiting--
    }
    return bytes
  }

  /** Holds all gets of tables until the result is called. */
  hold(): () => void {
    let release = (): void => {}
    const held = new Promise<void>(resolve => {
      release = resolve
    })
    this.delay = () => held
    return release
  }

  async cost(work: () => Promise<unknown>): Promise<{ gets: number; bytes: number }> {
    const { gets, bytes } = this
    await work()
    return { gets: this.gets - gets, bytes: this.bytes - bytes }
  }
}

/** The files of a large store, read once for all tests of a file. */
export class Source {
  readonly large: LargeStore
  readonly #files: readonly [string, Uint8Array][]

  private constructor(large: LargeStore, files: [string, Uint8Array][]) {
    this.large = large
    this.#files = files
  }

  static async write(shape: Shape): Promise<Source> {
    const directory = await directoryInMemory()
    const large = await LargeStore.at(join(directory, 'store'), shape)
    const root = join(directory, 'bucket')
    await large.linkTo(root)
    const files = readdirSync(root, { recursive: true, withFileTypes: true })
      .filter(entry => entry.isFile())
      .map(entry => join(entry.parentPath, entry.name))
      .map((path): [string, Uint8Array] => [path.slice(root.length + 1), readFileSync(path)])
    await rm(directory, { recursive: true })
    return new Source(large, files)
  }

  async bucket(): Promise<Bucket> {
    const bucket = new Bucket()
    for (const [key, bytes] of this.#files) await bucket.put(key, bytes)
    return bucket
  }

  /** A store of its own with these rows, and with empty caches. */
  async restore(options: Partial<MetastoreOptions> = {}) {
    const [dataDir, bucket] = [await directoryInMemory(), await this.bucket()]
    const { formula, from, rounds } = this.large
    const store = await Metastore.restore({
      dataDir,
      objectStore: bucket,
      from,
      workers: 1,
      durability: 'os',
      tailIntervalMs: null,
      // Tests hold gets, and count them.
      repeatSlowRequests: false,
      ...options,
    })
    return {
      dataDir,
      store,
      bucket,
      formula,
      rounds,
      lookUp: async (partition: number, round: number) => {
        const found = await store.findByOffset(formula.tp(partition), round * OFFSETS + 7)
        formula.expect(found, partition, round)
      },
      commit: async (partitions: number[], round: number) => {
        const [id] = await store.preregisterObjects(formula.tp(partitions[0]), 1)
        await store.addObjects(formula.commit(partitions, round, id), { onMisaligned: 'reject' })
      },
      async [Symbol.asyncDispose]() {
        await store.close()
        await rm(dataDir, { recursive: true })
      },
    }
  }
}
