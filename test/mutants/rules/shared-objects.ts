/** The rules of shared objects, as docs/inside/storage.md numbers them. */
import type { Mutant } from '../mutant.ts'

const IDS = 'test/main/api/shared-ids.test.ts'
const GARBAGE = 'test/store/shared-objects/garbage.test.ts'
const CLUSTER = 'test/store/shared-objects/cluster.test.ts'
const SIMULATION = 'test/simulation/shared-objects/shared-objects.test.ts'
const RELATIVES = 'test/store/shared-objects/relatives.test.ts'

export const SHARED_OBJECT_MUTANTS: readonly Mutant[] = [
  {
    rule: 'shared objects, 1: an id waits for all its rows',
    file: 'src/main/api/shared-ids.ts',
    find: 'await Promise.all(others',
    replacement: 'await Promise.race(others',
    test: [IDS, 'an id waits for the row'],
  },
  {
    rule: 'shared objects, 2: a preregistration is never sent twice',
    file: 'src/main/api/shared-ids.ts',
    find: 'readIds, false',
    replacement: 'readIds, true',
    test: [IDS, 'a lost response'],
  },
  {
    rule: 'shared objects, 3: an id is given before its rows expire',
    file: 'src/main/api/shared-ids.ts',
    find: '!isFresh(begun, ttlMs)',
    replacement: 'false',
    test: [IDS, 'ids are not given'],
  },
  {
    rule: 'shared objects, 4: a collector asks by the id, not by the option',
    file: 'src/main/storage/garbage-collector.ts',
    find: 'holds.unheld(ids, number)',
    replacement:
      'this.#context.options.sharedObjects ? holds.unheld(ids, number) : Promise.resolve(new Set(ids))',
    test: [GARBAGE, 'the last shard deletes'],
  },
  {
    rule: 'shared objects, 5: a shard releases before it asks',
    file: 'src/main/storage/garbage-collector.ts',
    find: 'await this.#write(WRITE_KIND.releaseObjects, idsOf(objects))',
    replacement: '0',
    test: [GARBAGE, 'two shards that ask'],
  },
  {
    rule: 'shared objects, 6: a garbage row holds until it is released',
    file: 'src/shared/reads/object-reads.ts',
    find: 'row.state === OBJECT_STATE.released',
    replacement: 'isGarbage(row)',
    test: [GARBAGE, 'a checkpoint keeps'],
  },
  {
    rule: 'shared objects, 7: the question is linearizable',
    file: 'src/main/storage/object-holds.ts',
    find: "'linearizable'",
    replacement: "'stale'",
    test: [CLUSTER, 'a node that is cut off'],
  },
  {
    rule: 'shared objects, 7: silence permits nothing',
    file: 'src/main/storage/object-holds.ts',
    find: 'await passes(shard, asked)',
    replacement: 'await passes(shard, asked).catch(() => asked.map(() => true))',
    test: [GARBAGE, 'a silent shard keeps'],
  },
  {
    rule: 'shared objects, 8: the object goes before the last row',
    file: 'src/main/storage/garbage-collector.ts',
    find: 'const held = objects.filter(({ objectId }) => !unheld.has(objectId))',
    replacement: 'const held = objects',
    test: [GARBAGE, 'the last row outlives'],
  },
  {
    rule: 'shared objects, 9: a cluster with an elder releases nothing',
    file: 'src/main/storage/garbage-collector.ts',
    find: 'hasElder || scan',
    replacement: 'scan',
    test: [RELATIVES, 'a copy releases nothing'],
  },
  {
    rule: 'shared objects, 9: an elder counts until its retirement is final',
    file: 'src/workers/io/garbage/retired-relatives.ts',
    find: '...kinship,',
    replacement: '...kinship, isElder: false,',
    test: [RELATIVES, 'a copy releases nothing'],
  },
  {
    rule: 'shared objects, 10: a retirement asks the shards, not their tables',
    file: 'src/workers/io/garbage/collect-retired.ts',
    find: 'isSharedId(id, own.sharedUpTo)',
    replacement: 'false',
    test: [RELATIVES, 'an unflushed row'],
  },
  {
    rule: 'shared objects, 11: with an elder, a retirement deletes none',
    file: 'src/main/storage/retired-collector.ts',
    find: 'if (hasRelative) {',
    replacement: 'if (false) {',
    test: [RELATIVES, 'a cluster with an elder postpones'],
  },
  {
    rule: 'shared objects, 11: a postponed retirement keeps its rows',
    file: 'src/workers/io/garbage/collect-retired.ts',
    find: ' && !progress?.isPostponed',
    replacement: '',
    test: [RELATIVES, 'a cluster with an elder postpones'],
  },
  {
    rule: 'shared objects, 11: a descendant postpones a retirement too',
    file: 'src/workers/io/garbage/collect-garbage.ts',
    find: 'listing.relatives.length > 0',
    replacement: 'listing.relatives.some(one => one.isElder)',
    test: [RELATIVES, 'keeps an object that the collecting cluster never had'],
  },
  {
    rule: 'a restore keeps the shared objects of a split',
    file: 'src/main/bootstrap/restore-cluster.ts',
    find: 'sharedUpTo && {',
    replacement: 'false && {',
    test: [RELATIVES, 'a restore carries a split on'],
  },
  {
    rule: 'after a load, tables do not show that an object is unused',
    file: 'src/workers/io/garbage/collect-retired.ts',
    find: 'hasLoad ||',
    replacement: '',
    test: [RELATIVES, 'the retirement of a loaded copy'],
  },
  {
    rule: 'the simulation of shared objects notices a loss',
    file: 'src/main/storage/garbage-collector.ts',
    find: 'hasElder || scan',
    replacement: 'scan',
    test: [SIMULATION, 'shared objects stay while needed'],
  },
  {
    rule: 'the simulation of shared objects notices a leak',
    file: 'src/main/storage/garbage-collector.ts',
    find: 'const held = objects.filter(({ objectId }) => !unheld.has(objectId))',
    replacement: 'const held = objects',
    test: [SIMULATION, 'shared objects stay while needed'],
  },
]
