/** A delete that times out and arrives late, on any bucket, and the parts that must survive it. */
import { randomUUID } from 'node:crypto'
import type { ClusterFile } from '../../src/codec/bucket/cluster-file.ts'
import { MetastoreError } from '../../src/codec/errors.ts'
import { newCluster } from '../../src/main/bootstrap/create-cluster.ts'
import { Checkpoints } from '../../src/main/storage/checkpoints.ts'
import type { IoRunner } from '../../src/main/threads/io-pool.ts'
import type { IoTask } from '../../src/shared/bucket/io-tasks.ts'
import type { ObjectStore } from '../../src/shared/bucket/object-store.ts'
import { runIoTask } from '../../src/workers/io/run-io-task.ts'

const NO_CACHE = { write: async () => false, writeRange: async () => false }

/** Runs the product's I/O tasks on this thread. */
export function ioOn(bucket: ObjectStore): IoRunner {
  const context = { bucket, deadlineMs: 120_000, cacheOf: () => NO_CACHE }
  return { run: (task: IoTask) => runIoTask(task, context) } as IoRunner
}

/** The checkpoints of an empty cluster. */
export function checkpointsOn(
  bucket: ObjectStore,
  cluster: ClusterFile = newCluster(randomUUID(), 1),
): Checkpoints {
  const flushed = async () => ({ sequence: 0, manifest: null })
  return new Checkpoints({ io: ioOn(bucket), cluster, flushed })
}

/** The first delete of a matching key fails, and reaches the store when `arrive` is called. */
export function withLateDelete(
  store: ObjectStore,
  late: RegExp,
): { bucket: ObjectStore; arrive(): Promise<unknown> } {
  let delayed: (() => Promise<unknown>) | undefined
  const send = async <T>(keys: readonly string[], request: () => Promise<T>): Promise<T> => {
    if (delayed !== undefined || !keys.some(key => late.test(key))) return await request()
    delayed = request
    throw new MetastoreError('UNAVAILABLE', 'timed out')
  }
  const deleteIfMatch = store.deleteIfMatch?.bind(store)
  const bucket: ObjectStore = {
    put: (...call) => store.put(...call),
    get: (...call) => store.get(...call),
    head: (...call) => store.head(...call),
    list: (...call) => store.list(...call),
    delete: keys => send(keys, () => store.delete(keys)),
  }
  if (deleteIfMatch !== undefined) {
    bucket.deleteIfMatch = (key, version) => send([key], () => deleteIfMatch(key, version))
  }
  return { bucket, arrive: () => delayed?.() ?? Promise.reject(new Error('no delete was late')) }
}

/** Renews a checkpoint whose first delete arrives after that. @returns the new one's fate */
export async function renewBeforeLateDelete(
  store: ObjectStore,
): Promise<'kept' | 'rejected' | 'lost'> {
  const { bucket, arrive } = withLateDelete(store, /nightly\.json$/)
  const checkpoints = checkpointsOn(bucket)
  await checkpoints.create('nightly', undefined)
  await checkpoints.delete('nightly')
  try {
    await checkpoints.create('nightly', undefined)
  } catch (error) {
    if (/may still arrive/.test(String(error))) return 'rejected'
    throw error
  }
  await arrive()
  return (await checkpoints.list()).length === 1 ? 'kept' : 'lost'
}
