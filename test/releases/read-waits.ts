/**
 * Finds out which reads of a release wait for which write. The write's commit is held, as by a sync
 * that does not end. No clock is needed: a read waits if it outlasts several commits to another
 * shard on the same worker.
 */
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { mock } from 'node:test'
import type {
  AttachedMetastore,
  Metastore,
  MetastoreOptions,
  TopicPartition,
} from '../../src/index.ts'
import { directoryInMemory } from '../support/temporary-directory.ts'
import { appending } from './appending.ts'
import type { Release } from './release-builds.ts'

type Store = Metastore | AttachedMetastore
type Call = (store: Store, tp: TopicPartition, objectId: string) => Promise<unknown>

/** More than the round trips to the worker that any of the reads needs. */
const QUIET_COMMITS = 6
const VALUE = Uint8Array.of(1)
/** Each log has an extent for each offset below this one. */
const END = 3

const READS = {
  findByOffset: (store, tp) => store.findByOffset(tp, 1),
  'findByOffset with options': (store, tp) => store.findByOffset(tp, 1, { timeoutMs: 600_000 }),
  'findByOffset beyond the end': (store, tp) => store.findByOffset(tp, 99),
  findByOffsets: (store, tp) => store.findByOffsets([{ topicPartition: tp, offset: 1 }]),
  get: (store, tp) => store.records('r').get(tp, 'key'),
  getMany: (store, tp) => store.records('r').getMany(tp, ['key', 'absent']),
  hasMany: (store, tp) => store.records('r').hasMany(tp, ['key', 'absent']),
  scan: (store, tp) => store.records('r').scan(tp)[Symbol.asyncIterator]().next(),
  getOffsets: (store, tp) => store.getOffsets(tp),
  getSize: (store, tp) => store.getSize(tp),
  getTermForOffset: (store, tp) => store.getTermForOffset(tp, 1),
  getEndOffsetForTerm: (store, tp) => store.getEndOffsetForTerm(tp, 1),
  findByTimestamp: (store, tp) => store.findByTimestamp(tp, 0),
  getOffsetForBytes: (store, tp) => store.getOffsetForBytes(tp, 1),
  listExtents: (store, tp) => store.listExtents(tp, {}),
  getCompactionInfo: (store, tp) =>
    store.getCompactionInfo([{ topicPartition: tp, tombstoneRemovalBound: 0 }]),
  getLevelingInfo: (store, tp) =>
    store.getLevelingInfo([{ topicPartition: tp, minExtentBytes: 10, minOffset: 1 }]),
  listPartitions: (store, tp) => store.listPartitions(tp.topicId),
} satisfies Record<string, Call>

const WRITES = {
  put: (store, tp) => store.records('r').put(tp, 'written', VALUE),
  addObjects: (store, tp, objectId) => store.addObjects(appending(tp, END, objectId)),
  setStartOffset: (store, tp) => store.setStartOffset(tp, 1),
  replaceObjects: (store, tp, objectId) =>
    store.replaceObjects({
      objects: appending(tp, 1, objectId).objects,
      expectedEpochs: [{ topicPartition: tp, epoch: 0 }],
    }),
  removeTopics: (store, tp) => store.removeTopics([tp.topicId]),
} satisfies Record<string, Call>

export interface Pair {
  readonly read: keyof typeof READS
  readonly write: keyof typeof WRITES
  /** False: the read is of another topic in the same shard. */
  readonly isSamePartition: boolean
  readonly isAttached: boolean
  waits: boolean
}

/** All pairs of a read and an earlier write, always in the same order. */
export async function readWaitsOf(
  release: Release,
  options: Partial<MetastoreOptions>,
): Promise<Pair[]> {
  const dataDir = await directoryInMemory()
  try {
    await using store = await release.Metastore.open({
      dataDir,
      objectStore: `memory:${randomUUID()}`,
      shards: 2,
      workers: 1,
      durability: 'os',
      ...options,
    })
    await using attached = await release.Metastore.attach(store.share())
    const pairs: Pair[] = []
    for (const write of Object.keys(WRITES) as Pair['write'][]) {
      pairs.push(...(await readBehind(write, release, store, false)))
      pairs.push(...(await readBehind(write, release, attached, true)))
    }
    return pairs
  } finally {
    await rm(dataDir, { recursive: true })
  }
}

async function readBehind(
  write: Pair['write'],
  release: Release,
  store: Store,
  isAttached: boolean,
): Promise<Pair[]> {
  const [written, other, elsewhere] = [0, 0, 1].map(shard => newPartition(store, shard))
  const [objectId] = await Promise.all([fill(store, written), fill(store, other)])
  const pairs: Pair[] = []
  const endHold = holdFirstShard(release)
  const calls: Promise<unknown>[] = [WRITES[write](store, written, objectId)]
  try {
    let quietCommits = 0
    for (const read of Object.keys(READS) as Pair['read'][]) {
      for (const tp of [written, other]) {
        const pair = { read, write, isSamePartition: tp === written, isAttached, waits: true }
        pairs.push(pair)
        const reading = READS[read](store, tp).finally(() => {
          pair.waits = false
          quietCommits = 0
        })
        calls.push(reading.catch(expectNotFound))
      }
    }
    while (quietCommits++ < QUIET_COMMITS) await WRITES.put(store, elsewhere)
    return structuredClone(pairs)
  } finally {
    endHold()
    await Promise.all(calls)
  }
}

function expectNotFound(error: { code: string }): void {
  if (error.code !== 'OUT_OF_RANGE' && error.code !== 'MISSING_PARTITION') throw error
}

function newPartition(store: Store, shard: number): TopicPartition {
  for (;;) {
    const tp = { topicId: randomUUID(), partition: 0 }
    if (store.shardOf(tp) === shard) return tp
  }
}

/** @returns the id of an object that is still unused */
async function fill(store: Store, tp: TopicPartition): Promise<string> {
  const [unused, ...ids] = await store.preregisterObjects(tp, END + 1)
  await Promise.all(ids.map((id, offset) => store.addObjects(appending(tp, offset, id))))
  await store.records('r').put(tp, 'key', VALUE)
  return unused
}

/** Keeps the commits of shard 0 from becoming visible, until the result is called. */
function holdFirstShard({ LocalShard: { prototype } }: Release): () => void {
  const { makeVisible } = prototype
  const held: (() => void)[] = []
  const hold = mock.method(prototype, 'makeVisible', function (this: typeof prototype, to: number) {
    if (this.number === 0 && to > this.visibleSequence) held.push(() => makeVisible.call(this, to))
    else makeVisible.call(this, to)
  })
  return () => {
    hold.mock.restore()
    for (const resume of held) resume()
  }
}
