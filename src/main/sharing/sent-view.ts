/**
 * The last view of a shard that one attached thread was sent. It knows memory by number: a
 * reference would keep it for as long as the thread stalls.
 */
import type { Manifest } from '../../codec/bucket/manifest.ts'
import type { View } from './messages.ts'
import type { SharedShard } from './shared-shard.ts'

export class SentView {
  version = 0
  #manifest: Manifest | null = null
  #memtables: readonly number[] = []
  /** By table: the number of its memory, or 0. */
  #tables = new Map<string, number>()

  /** The shard's present version, for a thread that has the one before. */
  next({ local, version, facts }: SharedShard): View {
    const { newestFirst } = local.memtables
    const memtables = newestFirst.map(({ number: id, memory }) => {
      const isFresh = local.memtables.isFresh(memory)
      return this.#memtables.includes(id) ? { id, isFresh } : { id, isFresh, memory }
    })
    const { level0, levels } = local.openTables
    const handles = [...level0, ...levels.flat()]
    const before = this.#tables
    const memories = handles
      .filter(({ name, memory }) => (memory?.number ?? 0) !== (before.get(name) ?? 0))
      .map(({ name, memory }) => [name, memory?.memory] as const)
    const tables = local.manifest === this.#manifest ? undefined : local.manifest?.tables
    this.#manifest = local.manifest
    this.version = version
    this.#memtables = memtables.map(({ id }) => id)
    this.#tables = new Map(handles.map(({ name, memory }) => [name, memory?.number ?? 0]))
    return { type: 'view', shard: local.number, version, facts, memtables, tables, memories }
  }
}
