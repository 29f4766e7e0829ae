/** A real thread that is attached to a store, and a store for such tests. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { Worker } from 'node:worker_threads'
import {
  type AttachedMetastore,
  Metastore,
  type MetastoreOptions,
  type RecordStore,
  type SharedStore,
} from '../../../src/index.ts'
import type { AttachedRows } from '../../../src/main/attached/attached-rows.ts'
import type { ShardView } from '../../../src/shared/view/shard-view.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

export const TP = { topicId: '0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11', partition: 0 }

/** The things that a function has on the thread. It can use nothing else of its file. */
export interface Stage {
  store: AttachedMetastore
  rows: RecordStore
  tp: typeof TP
  /** '' for no value. */
  text(bytes: Uint8Array | null | undefined): string
  /** Stays from one function to the next. */
  kept: Record<string, unknown>
  AttachedRows: typeof AttachedRows
  ShardView: typeof ShardView
}

export class Actor implements AsyncDisposable {
  readonly #worker: Worker
  readonly #waiting = new Map<number, (answer: { result?: unknown; error?: object }) => void>()
  #lastId = 0

  private constructor(worker: Worker) {
    this.#worker = worker
    worker.on('message', answer => this.#waiting.get(answer.id)?.(answer))
  }

  static async attach(store: { share(): SharedStore }): Promise<Actor> {
    const worker = new Worker(new URL('actor-thread.js', import.meta.url), {
      workerData: store.share(),
    })
    await once(worker, 'message')
    return new Actor(worker)
  }

  /** Never settles if the thread is terminated first. */
  run<A extends unknown[], T>(
    act: (stage: Stage, ...args: A) => T,
    ...args: A
  ): Promise<Awaited<T>> {
    const id = ++this.#lastId
    this.#worker.postMessage({ id, code: `(${act})`, args })
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, ({ result, error }) => {
        if (error === undefined) resolve(result as Awaited<T>)
        else reject(Object.assign(new Error('on the thread'), error))
      })
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#worker.terminate()
  }
}

/** A store of one shard with its bucket in memory. Disposing of it removes its folder too. */
export async function openStore(options: Partial<MetastoreOptions> = {}) {
  const dataDir = await temporaryDirectory()
  const objectStore = `memory:${randomUUID()}`
  const all: MetastoreOptions = { dataDir, objectStore, shards: 1, workers: 1, ...options }
  const store = await Metastore.open({ durability: 'os', ...all })
  const dispose = async () => {
    await store.close()
    await rm(dataDir, { recursive: true })
  }
  return { store, rows: store.records('k'), options: all, [Symbol.asyncDispose]: dispose }
}

/** Words by which the test and its threads wait for each other. */
export function sharedWords(count = 4): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4 * count))
}

export const text = (bytes: Uint8Array | undefined) => Buffer.from(bytes ?? []).toString()

/** 'ok', or the code of the error. */
export function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'ok',
    error => error.code,
  )
}
