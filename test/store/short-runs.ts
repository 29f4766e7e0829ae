/** A dataDir and a bucket for a program that runs again and again, with a clock that can skip. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { Metastore, type MetastoreOptions, type TopicPartition } from '../../src/index.ts'
import { clock } from '../../src/shared/clock.ts'
import { REAL_CLOCK } from '../support/mock-clock.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'

export const TP: TopicPartition = { topicId: '11111111-1111-4111-8111-111111111111', partition: 0 }
export const MINUTE_MS = 60_000
/** No timer of a tail fires, and close() does not give up on a busy machine. */
export const PATIENT = { tailIntervalMs: 3_600_000, uploadOnCloseMs: 3_600_000 } as const

export class ShortRuns {
  readonly bucket: TestBucket = new TestBucket()
  readonly directory: string
  /** The fields of each warning, with its message as `text`. */
  readonly warnings: Record<string, unknown>[] = []
  readonly #stores: Metastore[] = []
  #aheadMs = 0

  private constructor(directory: string) {
    this.directory = directory
  }

  static async of(context: TestContext): Promise<ShortRuns> {
    const runs = new ShortRuns(await temporaryDirectory())
    clock.wallMs = () => REAL_CLOCK.wallMs() + runs.#aheadMs
    context.after(async () => {
      for (const store of runs.#stores) await store.close({ abrupt: true })
      clock.wallMs = REAL_CLOCK.wallMs
      await rm(runs.directory, { recursive: true })
    })
    return runs
  }

  /** Moves the wall clock of the main thread and of the bucket. */
  skip(ms: number): void {
    this.#aheadMs += ms
  }

  async open(more: Partial<MetastoreOptions> = {}): Promise<Metastore> {
    const warn = (fields: object, text: string): void =>
      void this.warnings.push({ ...fields, text })
    const store = await Metastore.open({
      ...{ dataDir: join(this.directory, 'data'), objectStore: this.bucket },
      ...{ shardsIfNew: 1, workers: 1, durability: 'os', ...PATIENT },
      logger: { debug() {}, info() {}, warn, error: warn },
      ...more,
    })
    this.#stores.push(store)
    return store
  }

  /** Restores a copy of the bucket. The result is closed at the end of the test. */
  async restore(clusterId: string, objectStore?: TestBucket): Promise<Metastore> {
    const store = await Metastore.restore({
      dataDir: join(this.directory, `restored-${this.#stores.length}`),
      objectStore: objectStore ?? (await this.bucket.copy()),
      ...{ workers: 1, durability: 'os', from: { clusterId }, ...PATIENT },
    })
    this.#stores.push(store)
    return store
  }
}

export function put(store: Metastore, key: string): Promise<void> {
  return store.records('k').put(TP, key, Buffer.from(key))
}

export async function keysOf(store: Metastore): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of store.records('k').scan(TP)) keys.push(Buffer.from(key).toString())
  return keys
}

/** Leaves an object that is garbage. */
export async function appendAndDelete(
  store: Metastore,
  topicPartition: TopicPartition = TP,
): Promise<void> {
  const objectId = await store.objectBuilder().objectFor(topicPartition)
  await store.objects.put(objectId, Buffer.alloc(16))
  const range = { baseOffset: 0, lastOffset: 0, maxTimestamp: 1, position: 0, sizeBytes: 16 }
  const extents = [{ topicPartition, ...range }]
  await store.addObjects({
    objects: [{ objectId, footerPosition: 16, sizeBytes: 16, extents }],
    terms: [{ topicPartition, terms: [{ term: 1, startOffset: 0 }] }],
  })
  await store.setStartOffset(topicPartition, 1)
}
