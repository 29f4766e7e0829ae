/** The writer in memtable-lookup.test.ts: it goes as far as the reader allows, and tells how far. */
import { workerData } from 'node:worker_threads'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { ExtentHistory, write } from './extent-history.ts'

export interface WriterData {
  seed: number
  /** Oldest first; each takes so many writes. */
  memories: SharedArrayBuffer[]
  writes: number
  /** The visible sequence, and the last one that may be written. */
  sequences: Int32Array
}

const { seed, memories, writes, sequences } = workerData as WriterData
const history = new ExtentHistory(seed)
for (const memtable of memories.map(memory => new Memtable(memory))) {
  for (let i = 0; i < writes; i++) {
    while (Atomics.load(sequences, 1) === history.sequence)
      Atomics.wait(sequences, 1, history.sequence)
    write(memtable, history.next(), history.sequence)
    Atomics.store(sequences, 0, history.sequence)
    Atomics.notify(sequences, 0)
  }
}
