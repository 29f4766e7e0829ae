/** The thread that looks at records for compaction. */
import { move, transferableSymbol, valueSymbol } from 'piscina'
import { lowerThreadPriority } from 'waymark/internal'
import { clean } from './cleaning.ts'
import { KeyMap } from './key-map.ts'
import { mapKeys } from './mapping.ts'
import { type Answer, memoryOf, type Order, type Task } from './tasks.ts'

/** More than the I/O threads, which upload the batches of producers. */
const NICER_BY = 10
// Clients come first when processors are few.
lowerThreadPriority(NICER_BY)

const maps = new Map<number, KeyMap>()

export function obey(order: Order): unknown {
  if (order.kind === 'open') maps.set(order.mapId, new KeyMap(order))
  else if (order.kind === 'forget') maps.delete(order.mapId)
  else return work(order, maps.get(order.mapId) as KeyMap)
  return null
}

function work(task: Task, map: KeyMap): unknown {
  const result = task.kind === 'map' ? mapKeys(task, map) : clean(task, map)
  const answer: Answer = { result, memory: memoryOf(task) }
  // If the store has another copy of piscina, that one clones the answer's own fields instead.
  return move({ ...answer, [transferableSymbol]: answer.memory, [valueSymbol]: answer } as never)
}
