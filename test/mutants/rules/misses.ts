/** A lookup that misses the block cache gives the answer of a hit at the time of its call. */
import type { Mutant } from '../mutant.ts'

const ROUTE = 'test/store/cold/read-route.test.ts'
const PACKS = 'test/store/cold/pack-misses.test.ts'
const LOADER = 'test/main/shard/block-loader.test.ts'

export const MISS_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a missed lookup searches again at its snapshot',
    file: 'src/main/shard/reads-here.ts',
    find: 'this.#run(name, query, sequence, reach, ROWS_HERE_MAX)',
    replacement: 'this.#run(name, query, undefined, reach, ROWS_HERE_MAX)',
    test: [ROUTE, 'a second search sees no write'],
  },
  {
    rule: 'a missed lookup keeps its snapshot on the worker',
    file: 'src/main/shard/missed-lookups.ts',
    find: 'return await read(sequence)',
    replacement: 'return await read(undefined)',
    test: [ROUTE, 'sees no later write'],
  },
  {
    rule: 'a missed lookup holds its snapshot while it waits',
    file: 'src/main/shard/missed-lookups.ts',
    find: 'this.#query = query',
    replacement: 'this.#query = query; this.snapshot.release()',
    test: [ROUTE, 'keeps its rows through a compaction'],
  },
  {
    rule: 'a missed lookup releases its snapshot',
    file: 'src/main/shard/missed-lookups.ts',
    find: 'this.snapshot.release()\n    this.here.count(',
    replacement: 'this.here.count(',
    test: [ROUTE, 'sees no later write'],
  },
  {
    rule: 'a missed lookup waits only if no write in flight can change it',
    file: 'src/main/shard/missed-lookups.ts',
    find: 'if (this.terms.sequence !== undefined) return true',
    replacement: 'if (row >= 0) return true',
    test: [ROUTE, 'a lookup that misses sees'],
  },
  {
    rule: 'a missed batch reads all rows again if its snapshot is newer than its passes',
    file: 'src/main/shard/open-rows.ts',
    find: 'this.snapshot.sequence !== sequence',
    replacement: 'sequence < 0',
    test: [ROUTE, 'does not split its answers'],
  },
  {
    rule: 'a missed batch reads all rows again if its snapshot is lost',
    file: 'src/main/shard/open-rows.ts',
    find: 'sequence === undefined ? all : this.#forWorker',
    replacement: 'this.#forWorker',
    test: [ROUTE, 'unless their snapshot is lost'],
  },
  {
    rule: 'a missed batch that has ended leaves its columns alone',
    file: 'src/main/api/offset-batches.ts',
    find: 'batch.end()',
    replacement: '',
    test: [ROUTE, 'get no late answers'],
  },
  {
    rule: 'the loads of missed blocks all end when their thread stops',
    file: 'src/main/shard/block-loader.ts',
    find: '[this.#inRing, this.#waiting]) {',
    replacement: '[this.#inRing]) {',
    test: [LOADER, 'ends all loads'],
  },
  {
    rule: 'the load of a missed block ends only when no thread reads its file',
    file: 'src/main/shard/block-loader.ts',
    find: 'running?.threads.stop().then(',
    replacement: 'running && Promise.race([running.threads.stop(), 0]).then(',
    test: [LOADER, 'ends no load before the thread has exited'],
  },
  {
    rule: 'the load of a missed block waits for its own outcome',
    file: 'src/main/shard/block-loader.ts',
    find: 'if (outcome === LOAD_OUTCOME.pending) break',
    replacement: '',
    test: [LOADER, 'a load ends only with its own outcome'],
  },
  {
    rule: 'a missed lookup waits for no thread to start',
    file: 'src/main/shard/block-loader.ts',
    find: 'this.#running.threads.ring.isServed()',
    replacement: 'true',
    test: [ROUTE, 'no lookup waits for one to start'],
  },
  {
    rule: 'a missed pack is verified by its checksum',
    file: 'src/codec/table/pack-lookups.ts',
    find: 'hashOfWorkInput(covered) !== workInput.getBigInt64(covered, true)',
    replacement: 'hashOfWorkInput(covered) === 0n',
    test: [PACKS, 'a flipped bit gives the right answer'],
  },
  {
    rule: 'a missed pack answers only if its table has nothing above the sequence',
    file: 'src/shared/view/direct-lookups.ts',
    find: 'greatestSequence > sequence',
    replacement: 'greatestSequence > sequence + 1e9',
    test: [PACKS, 'at an older snapshot'],
  },
  {
    rule: 'a missed pack answers only if no newer source may hide its extent',
    file: 'src/shared/view/direct-lookups.ts',
    find: 'if (memory.packs.baseOffsetOf(pack) <= deletedAts[at]) return -1',
    replacement: '',
    test: [PACKS, 'that a newer source has removed'],
  },
  {
    rule: 'a missed pack of an awaited call is read by the loader',
    file: 'src/main/shard/table-lookups.ts',
    find: 'if (!reach.readsFiles) return miss',
    replacement: '',
    test: [PACKS, 'on the right thread'],
  },
  {
    rule: 'a missed pack that the file lacks is left to the worker, which fetches its block',
    file: 'src/main/shard/missed-lookups.ts',
    find: 'if (isFound) this.onExtent(row)',
    replacement: 'if (isFound || row >= 0) this.onExtent(row)',
    test: [PACKS, 'costs one GET'],
  },
  {
    rule: 'a read in place opens a table paged when the tables do not fit',
    file: 'src/shared/tables/table-files.ts',
    find: 'mustPage ? [true] : [false, true]',
    replacement: '[false, true]',
    test: ['test/store/cold/table-opens.test.ts', 'each table is opened once'],
  },
]
