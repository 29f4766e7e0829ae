/** Inserted batches, flushes by runs and passed deletes give what single rows give. */
import type { Mutant } from '../mutant.ts'

const BATCHES = 'test/shared/memtable/batches.test.ts'
const RUNS = 'test/workers/io/flushed-runs.test.ts'
const SAME_BYTES = [RUNS, 'a flush by runs writes the bytes'] as const
const COMPACTION = 'src/workers/io/compact-tables.ts'
const SEEN = [
  'test/workers/io/deleted-packs.test.ts',
  'packs of deletes keep what is seen',
] as const

export const BULK_ROW_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a list that a batch finds by its hash has the prefix of the row',
    file: 'src/shared/memtable/key-table.ts',
    find: ' && this.#nodes.compare(node, key) === 0',
    replacement: '',
    test: [BATCHES, 'partitions whose prefixes have the same hash'],
  },
  {
    rule: 'the words of a run of deletes come before its link',
    file: 'src/shared/memtable/row-nodes.ts',
    find: 'this.#publish(first, before)',
    replacement: 'words[before] = first',
    test: ['test/shared/memtable/weak-order.test.ts', 'a run of deletes among'],
  },
  {
    rule: "a delete's replacement answers only if the snapshot has it",
    file: 'src/shared/view/memtable-lookup.ts',
    find: 'isNewestPut(words, node, sequence)',
    replacement: 'isNewestPut(words, node, Infinity)',
    test: ['test/shared/view/memtable-lookup.test.ts', 'merged extents are found without a scan'],
  },
  {
    rule: 'a run of deletes ends with its partition',
    file: 'src/codec/row-batch.ts',
    find: 'view.getInt32(row + at) !== view.getInt32(previous + at)',
    replacement: 'false',
    test: [BATCHES, 'runs of deletes leave the same bytes'],
  },
  {
    rule: "a node's words come before the plain store of its entry in a lane",
    file: 'src/shared/memtable/row-nodes.ts',
    find: '    Atomics.load(atomics, before)\n',
    replacement: '',
    test: ['test/shared/memtable/weak-order.test.ts', 'in a list that is found by its hash'],
    isNameComputed: true,
  },
  {
    rule: 'a run has no row above the sequence of its flush',
    file: 'src/shared/memtable/memtable-versions.ts',
    find: 'sequence <= this.#sequence &&',
    replacement: '',
    test: SAME_BYTES,
  },
  {
    rule: 'a run has only keys with one version',
    file: 'src/shared/memtable/memtable-versions.ts',
    find: 'nodes.isOnlyVersionOfNumber(node) &&',
    replacement: '',
    test: SAME_BYTES,
  },
  {
    rule: 'an extent without its key only follows one that waits for its pack',
    file: 'src/codec/table/table-builder.ts',
    find: ' || !packer.waitsBefore(baseOffset)',
    replacement: '',
    test: [RUNS, 'a table takes no extent without its key'],
  },
  {
    rule: 'a run ends where its table is full',
    file: 'src/shared/tables/table-output.ts',
    find: 'builder === undefined || this.isFull',
    replacement: 'builder === undefined',
    test: SAME_BYTES,
  },
  {
    rule: "the encoder's summary has the bounds of its pack",
    file: 'src/codec/table/pack-encoder.ts',
    find: 'greatestCells[column] = greatest',
    replacement: 'greatestCells[column] = greatestRest',
    test: [RUNS, 'summary of a pack is that of its bytes'],
  },
  {
    rule: 'deletes pass no row that a snapshot may see',
    file: COMPACTION,
    find: 'if (this.#hasSnapshots) return false',
    replacement: '',
    test: SEEN,
  },
  {
    rule: 'deletes pass only the rows that have their keys',
    file: COMPACTION,
    find: 'pack.sameKeysAfter(hidden.pack, count)',
    replacement: 'Math.min(count, hidden.pack.rowCount - hidden.pack.row - 1)',
    test: SEEN,
  },
  {
    rule: 'deletes do not pass a third source',
    file: COMPACTION,
    find: 'order.at(hidden === undefined ? 1 : 2)',
    replacement: 'hidden === undefined ? order.at(1) : undefined',
    test: SEEN,
  },
  {
    rule: 'deletes do not pass a cut',
    file: COMPACTION,
    find: 'endAt(this.#cuts.at(-1))',
    replacement: 'Infinity',
    test: SEEN,
  },
  {
    rule: 'passed deletes stay while a deeper table may have their keys',
    file: COMPACTION,
    find: 'if (isBottom) row.seekInPack(',
    replacement: 'if (true) row.seekInPack(',
    test: SEEN,
  },
  {
    rule: 'dropped deletes end where a deeper table begins',
    file: COMPACTION,
    find: 'endAt(ranges[i].smallest)',
    replacement: 'Infinity',
    test: SEEN,
  },
  {
    rule: 'kept deletes end where a deeper table ends',
    file: COMPACTION,
    find: 'endAt(ranges[this.#range].greatest)',
    replacement: 'Infinity',
    test: SEEN,
  },
]
