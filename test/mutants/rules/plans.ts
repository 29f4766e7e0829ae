/** The rules of a fetch's plans: remembered ends, walks of packs, pages and the shared budget. */
import type { Mutant } from '../mutant.ts'

const PLANS = 'test/shared/view/fetch-plans.test.ts'
const WEAK = 'test/shared/view/weak-ends.test.ts'
const MODEL = 'test/store/append/plans-model.test.ts'
const LONG = 'test/store/append/long-plans.test.ts'
const WORKER = 'test/store/read-costs/fetches.test.ts'
const HISTORIES: Mutant['test'] = [PLANS, 'in any history']

export const PLAN_MUTANTS: readonly Mutant[] = [
  {
    rule: 'remembered ends do not outlast a flush of later rows',
    file: 'src/shared/view/known-ends.ts',
    find: ' || ends.sequence < flushedSequence',
    replacement: '',
    test: HISTORIES,
  },
  {
    rule: "remembered ends do not outlast the delete of the partition's row",
    file: 'src/shared/view/known-ends.ts',
    find: 'if (nodes.isDelete(row)) return undefined',
    replacement: 'if (nodes.isDelete(row)) return known',
    test: [WEAK, 'a removal'],
  },
  {
    rule: 'remembered ends do not serve an older snapshot',
    file: 'src/shared/view/known-ends.ts',
    find: 'ends.sequence > sequence || ',
    replacement: '',
    test: HISTORIES,
  },
  {
    rule: "remembered ends do not outlast a change of the partition's row",
    file: 'src/shared/memtable/memtable-writer.ts',
    find: 'type === ROW_TYPE.partition',
    replacement: 'false',
    test: [WEAK, 'after a truncation'],
  },
  {
    rule: 'remembered ends do not follow the rows of a removed partition',
    file: 'src/shared/view/known-ends.ts',
    find: 'if (!isAppend) return undefined',
    replacement: '',
    test: HISTORIES,
  },
  {
    rule: "remembered ends find the last append behind the writer's newer ones",
    file: 'src/shared/view/known-ends.ts',
    find: 'node = memtable.seekBefore(list,',
    replacement: 'node = 0 * memtable.seekBefore(list,',
    test: [WEAK, 'two appends'],
  },
  {
    rule: "a worker's places do not outlast a rebuild",
    file: 'src/workers/lsm/shard.ts',
    find: 'this.#places = new KeptPlaces()',
    replacement: '',
    test: [WORKER, 'until a rebuild'],
  },
  {
    rule: "a worker's places serve only snapshots that have all rows",
    file: 'src/workers/lsm/shard.ts',
    find: 'if (hasAllRows) ',
    replacement: '',
    test: [WORKER, 'that lacks rows'],
  },
  {
    rule: 'an attached thread knows how far its tables reach',
    file: 'src/main/attached/attached-rows.ts',
    find: 'this.facts.flushedSequence',
    replacement: '0',
    test: [MODEL, 'eight shards'],
  },
  {
    rule: 'a walk of a pack stops where a newer source may hide a row',
    file: 'src/shared/view/table-search.ts',
    find: ' || this.#deletedAt >= from',
    replacement: '',
    test: HISTORIES,
  },
  {
    rule: 'a walk of a pack begins at the next offset of its plan',
    file: 'src/shared/view/pack-walk.ts',
    find: ' && pack.baseOffset === sink.offset',
    replacement: '',
    test: [PLANS, 'a newer pack'],
  },
  {
    rule: 'a walk of a pack ends at the offset that was looked up',
    file: 'src/shared/view/pack-walk.ts',
    find: 'pack.rowsBefore(lastOffset + 1)',
    replacement: 'pack.rowCount',
    test: [PLANS, 'a newer pack'],
  },
  {
    rule: 'all pages of a plan on the calling thread read one snapshot',
    file: 'src/main/shard/paged-plans.ts',
    find: 'this.#readHere(planner, queries, sequence)',
    replacement: 'this.#readHere(planner, queries, undefined)',
    test: [LONG, 'pages on the calling thread'],
  },
  {
    rule: 'all pages of a plan on the worker read one snapshot',
    file: 'src/main/shard/paged-plans.ts',
    find: 'this.#askWorker(rest, sequence, terms)',
    replacement: 'this.#askWorker(rest, undefined, terms)',
    test: [LONG, 'outlasts a compaction'],
  },
  {
    rule: 'a paged plan sees the writes that were called before it',
    file: 'src/main/shard/reads-here.ts',
    find: "this.#writes.mayChange('planFetch', queries) || ",
    replacement: '',
    test: ['test/store/append/await-writes.test.ts', 'only a fetch that asks for it'],
  },
  {
    rule: 'a plan returns to the queries that missed in an earlier page',
    file: 'src/shared/reads/shard-planner.ts',
    find: 'return !hasSkipped',
    replacement: 'return true',
    test: [LONG, 'a cold partition'],
  },
  {
    rule: 'a shard that left room for a dropped plan is read again',
    file: 'src/main/api/plan-fetch.ts',
    find: 'short.length > 0',
    replacement: 'false',
    test: [LONG, 'a plan that is dropped'],
  },
]
