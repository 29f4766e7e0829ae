/** An attached thread that carries out the orders of calling-threads.ts. A failure ends it. */
import { parentPort, workerData } from 'node:worker_threads'
import type * as CpuTimes from '../../../src/main/cli/cpu-times.ts'
import { Metastore, measuredModule } from '../../harness/measured-store.ts'
import { Calls, type Order } from './calls.ts'

const { ownThreadId } = await measuredModule<typeof CpuTimes>('main/cli/cpu-times')

const calls = new Calls(await Metastore.attach(workerData))
parentPort?.on('message', async (order: Order) => {
  parentPort?.postMessage(await calls.carryOut(order))
})
parentPort?.postMessage(ownThreadId())
