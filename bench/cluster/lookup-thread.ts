/** An attached thread that makes the rounds which node-lookups.ts orders. A failure ends it. */
import { parentPort, workerData } from 'node:worker_threads'
import { Metastore } from '../harness/measured-store.ts'
import { lookUp } from './lookup-loop.ts'

const store = await Metastore.attach(workerData)
parentPort?.on('message', async ({ partitions, order }) => {
  parentPort?.postMessage(await lookUp(store, partitions, order))
})
