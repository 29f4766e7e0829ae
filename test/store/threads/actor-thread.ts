/** The thread of an Actor: attaches, and runs the functions that it is sent. */
import { runInThisContext } from 'node:vm'
import { parentPort, workerData } from 'node:worker_threads'
import { Metastore, ReadReplica } from '../../../src/index.ts'
import { AttachedRows } from '../../../src/main/attached/attached-rows.ts'
import { ShardView } from '../../../src/shared/view/shard-view.ts'
import { TP } from './actor.ts'

const attach = workerData.kind === 'metastore' ? Metastore.attach : ReadReplica.attach
const store = await attach(workerData)
const text = (bytes?: Uint8Array | null) => (bytes ? Buffer.from(bytes).toString() : '')
const stage = { store, rows: store.records('k'), tp: TP, text, kept: {}, AttachedRows, ShardView }

parentPort?.on('message', async ({ id, code, args }) => {
  try {
    parentPort?.postMessage({ id, result: await runInThisContext(code)(stage, ...args) })
  } catch (error) {
    const { code, stack } = error as { code?: string; stack?: string }
    parentPort?.postMessage({ id, error: { code, stack } })
  }
})
parentPort?.postMessage({ id: 0 })
