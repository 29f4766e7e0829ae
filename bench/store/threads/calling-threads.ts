/** The threads that make the calls of a case: some that are attached, or the main thread. */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Metastore } from '../../../src/index.ts'
import { Calls, type Done, type Order } from './calls.ts'

export interface CallingThreads extends AsyncDisposable {
  readonly name: string
  readonly count: number
  /** The system's ids of the attached ones. */
  readonly ids: readonly number[]
  /** Gives each thread its order. */
  carryOut(orderOf: (thread: number) => Order): Promise<Done[]>
}

export function mainThread(store: Metastore): CallingThreads {
  const calls = new Calls(store)
  return {
    ...{ name: 'the main thread', count: 1, ids: [] },
    // A copy lies in memory as the order of another thread does.
    carryOut: async orderOf => [await calls.carryOut(structuredClone(orderOf(0)))],
    async [Symbol.asyncDispose]() {},
  }
}

export async function attachedThreads(store: Metastore, count: number): Promise<CallingThreads> {
  const url = new URL('./calling-thread.js', import.meta.url)
  const threads = Array.from(
    { length: count },
    () => new Worker(url, { workerData: store.share() }),
  )
  const answers = <T>(): Promise<T[]> =>
    Promise.all(threads.map(async thread => (await once(thread, 'message'))[0]))
  return {
    name: count === 1 ? '1 attached thread' : `${count} attached threads`,
    count,
    ids: await answers<number>(),
    carryOut(orderOf) {
      for (const [i, thread] of threads.entries()) thread.postMessage(orderOf(i))
      return answers<Done>()
    },
    async [Symbol.asyncDispose]() {
      await Promise.all(threads.map(thread => thread.terminate()))
    },
  }
}
