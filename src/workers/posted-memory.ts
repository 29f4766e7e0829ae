/** Shared memory that main has posted to a worker's port, until the worker needs it. */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { Memtable } from '../shared/memtable/memtable.ts'
import type { PortMessage } from '../shared/threads/messages.ts'
import type { AttachedCallers } from './attached-callers.ts'
import type { NumberedMemtable } from './lsm/shard.ts'
import type { TableRegistry } from './lsm/table-registry.ts'

interface SpareMemtable extends NumberedMemtable {
  /** The generation of the shard that may take it. */
  generation: number
}

export class PostedMemory {
  readonly #port: MessagePort
  readonly #tables: TableRegistry
  readonly #callers: AttachedCallers
  readonly #spares = new Map<number, SpareMemtable[]>()
  /** Results of fetches, by number; each is used when its `fetched` record comes. */
  readonly #fetched = new Map<number, SharedArrayBuffer>()

  constructor(port: MessagePort, tables: TableRegistry, callers: AttachedCallers) {
    this.#port = port
    this.#tables = tables
    this.#callers = callers
  }

  /** Takes everything that main has posted. */
  receive(): void {
    for (;;) {
      const posted = receiveMessageOnPort(this.#port)
      if (posted === undefined) return
      const message = posted.message as PortMessage
      if ('table' in message) this.#tables.posted(message.table, message.memory, message.isFlushed)
      else if ('fetch' in message) this.#fetched.set(message.fetch, message.memory)
      else if ('seat' in message) this.#callers.add(message)
      else {
        const { generation, memtableId: id, memory, sizeBytes, isReused } = message
        const spare = { generation, id, isReused, memtable: new Memtable(memory, sizeBytes) }
        const spares = this.#spares.get(message.shard)
        if (spares === undefined) this.#spares.set(message.shard, [spare])
        else spares.push(spare)
      }
    }
  }

  /** Takes an empty memtable of this generation, and drops those of earlier ones. */
  takeMemtable(shard: number, generation: number): NumberedMemtable | undefined {
    this.receive()
    const spares = this.#spares.get(shard) ?? []
    while (spares.length > 0 && spares[0].generation < generation) spares.shift()
    return spares.at(0)?.generation === generation ? spares.shift() : undefined
  }

  /** The generation of the shard's newest spare memtable; 0 when it has none. */
  newestGeneration(shard: number): number {
    return this.#spares.get(shard)?.at(-1)?.generation ?? 0
  }

  takeFetched(id: number): SharedArrayBuffer {
    this.receive()
    const memory = this.#fetched.get(id)
    if (memory === undefined) throw new Error(`fetch ${id} has brought nothing`)
    this.#fetched.delete(id)
    return memory
  }

  close(): void {
    this.#port.close()
  }
}
