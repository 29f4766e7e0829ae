/** The I/O pool of one process: its tasks run on this thread. */
import { MetastoreError } from '../../../src/codec/errors.ts'
import type { IoPool } from '../../../src/main/threads/io-pool.ts'
import type { IoResults, IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import type { TableCache } from '../../../src/workers/io/cache-files.ts'
import { runIoTask } from '../../../src/workers/io/run-io-task.ts'

const IO_DEADLINE_MS = 30_000

export type SimIo = Pick<IoPool, 'run' | 'close'>

/** close() fails the tasks in flight, as that of IoPool does. */
export function ioOf(bucket: ObjectStore, cacheOf: (directory: string) => TableCache): SimIo {
  const context = { bucket, deadlineMs: IO_DEADLINE_MS, cacheOf }
  // A race with one promise of the end would keep every task's result until then.
  const inFlight = new Set<(error: Error) => void>()
  let closed: Error | undefined
  return {
    run: <T extends IoTask>(task: T) =>
      new Promise<IoResults[T['type']]>((resolve, reject) => {
        if (closed !== undefined) throw closed
        inFlight.add(reject)
        const result = runIoTask(task, context) as Promise<IoResults[T['type']]>
        void result.then(resolve, reject).then(() => inFlight.delete(reject))
      }),
    close: async () => {
      closed = new MetastoreError('CLOSED', 'the metastore is closed')
      for (const reject of inFlight) reject(closed)
    },
  }
}
