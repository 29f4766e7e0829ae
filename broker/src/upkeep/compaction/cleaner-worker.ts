/** The thread that looks at records for compaction. */
import { getPriority, setPriority } from 'node:os'
import { type MessagePort, parentPort } from 'node:worker_threads'
import { clean } from './cleaning.ts'
import { KeyMap } from './key-map.ts'
import { mapKeys } from './mapping.ts'
import { type Answer, memoryOf, type Order, type Task } from './tasks.ts'

/** More than the I/O threads, which upload the batches of producers. */
const NICER_BY = 10
const NICE_MAX = 19
// Clients come first when processors are few. Only Linux has a priority for each thread.
if (process.platform === 'linux') setPriority(Math.min(NICE_MAX, getPriority() + NICER_BY))

const port = parentPort as MessagePort
const maps = new Map<number, KeyMap>()

port.on('message', (order: Order) => {
  if (order === null) port.close()
  else if (order.kind === 'open') maps.set(order.mapId, new KeyMap(order))
  else if (order.kind === 'forget') maps.delete(order.mapId)
  else work(order, maps.get(order.mapId) as KeyMap)
})

function work(task: Task, map: KeyMap): void {
  const result = task.kind === 'map' ? mapKeys(task, map) : clean(task, map)
  const answer: Answer = { result, memory: memoryOf(task) }
  port.postMessage(answer, answer.memory)
}
