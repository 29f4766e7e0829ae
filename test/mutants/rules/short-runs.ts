/** However short a run is, its writes reach the bucket, and close() tells when they have not. */
import type { Mutant } from '../mutant.ts'

const ALONE = 'test/store/final-upload.test.ts'
const CLUSTER = 'test/store/cluster/final-upload.test.ts'
const DUTIES = 'test/store/overdue-duties.test.ts'
const HOURLY = 'test/store/hourly-runs.test.ts'
const TABLES = 'test/workers/io/garbage/collect-tables.test.ts'

export const SHORT_RUN_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a closing node ships its tails',
    file: 'src/main/node/engine.ts',
    find: 'finalUpload.run(uploadMs, otherWork, leave)',
    replacement: 'finalUpload.stop()',
    test: [ALONE, 'close() ships all acknowledged writes'],
  },
  {
    rule: 'a new leader ships inherited rows at once',
    file: 'src/main/storage/shard-storage.ts',
    find: 'this.onTailTurn()',
    replacement: '',
    test: [ALONE, 'the next run ships the inherited rows at once'],
  },
  {
    rule: 'the recovery point counts the rows of an earlier run from before the opening',
    file: 'src/main/node/cluster-view.ts',
    find: 'Math.min(time, this.#openedAt)',
    replacement: 'this.#openedAt',
    test: [ALONE, 'the next run ships the inherited rows at once'],
  },
  {
    rule: 'close() reports the writes that it has not shipped',
    file: 'src/main/storage/final-upload.ts',
    find: 'isFinal && !this.#lacksWrites(duty)',
    replacement: 'isFinal',
    test: [ALONE, 'tells what is missing'],
  },
  {
    rule: 'a former leader ships its tail when it closes',
    file: 'src/main/storage/final-upload.ts',
    find: 'tenure.endedAt < coveredAt(number)',
    replacement: 'true',
    test: ['test/store/cluster/survivor.test.ts', 'although its successor runs'],
  },
  {
    rule: 'a former leader ships no row of a later term',
    file: 'src/main/storage/final-upload.ts',
    find: 'index: progress.index',
    replacement: 'index: shard.progress.index',
    test: [CLUSTER, 'a former leader ships no row of a later term'],
  },
  {
    rule: 'the delay of garbage counts from the move of an inherited pointer',
    file: 'src/workers/io/garbage/read-round.ts',
    find: 'Math.min(collection.announcedAt, pointer.modifiedAt)',
    replacement: '0',
    test: [DUTIES, 'the delay counts from the move of the pointer'],
  },
  {
    rule: 'no id that a restore may adopt expires at a start',
    file: 'src/main/storage/garbage-collector.ts',
    find: 'isAtStart && found.relatives.length > 0',
    replacement: 'false',
    test: [DUTIES, 'unless a restored cluster may still adopt them'],
  },
  {
    rule: 'a shared listing does not outlast its step',
    file: 'src/workers/io/garbage/read-round.ts',
    find: 'folders.view()',
    replacement: '(folders.kept ??= folders.view())',
    test: [TABLES, 'lists the leases after the manifests'],
  },
  {
    rule: 'a shared listing counts only if it is complete',
    file: 'src/workers/io/garbage/shard-folders.ts',
    find: 'next === null ? objects : undefined',
    replacement: 'objects',
    test: [TABLES, 'does not take a part of the bucket'],
  },
  {
    rule: 'each run begins its shared rounds with another shard',
    file: 'src/main/storage/storage.ts',
    find: 'led.at(0)?.committer.tenure.term ?? 0',
    replacement: '0',
    test: [HOURLY, 'every shard gets its turn'],
  },
  {
    rule: "the collector's rows hide no write of a caller from closeReport",
    file: 'src/main/shard/tenure.ts',
    find: 'committed <= last ?',
    replacement: 'last > 0 ?',
    test: [HOURLY, 'when a caller writes after'],
    isNameComputed: true,
  },
  {
    rule: 'a log that a flush has just cut fails no shipment',
    file: 'src/main/storage/tail-shipper.ts',
    find: 'if (this.#sequence > sequence) return await this.#gather(goal)',
    replacement: '',
    test: ['test/main/storage/tail-shipper.test.ts', 'while the shipper waits to read it'],
  },
]
