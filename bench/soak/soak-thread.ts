/** An attached thread of a soak. It ends when its callers have; a wrong answer is its error. */
import { workerData } from 'node:worker_threads'
import { Metastore } from '../../src/index.ts'
import { SoakCallers } from './soak-callers.ts'

const store = await Metastore.attach(workerData.shared)
await new SoakCallers(store, workerData.state, workerData.part).run()
await store.close()
