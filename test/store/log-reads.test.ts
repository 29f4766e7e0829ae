/**
 * Goal: each read of a log sees the writes that were called before it, and none that was called
 * later. It answers as a plain loop over the log does, whichever shortcuts it takes.
 * Method: random calls without a wait between them, against log-history.ts. The seed chooses the
 * caches, workers, read path, order and thread. Tables are flushed and compacted meanwhile, and
 * their local files are damaged or deleted. Further histories run on each caller of a cluster.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { closeSync, existsSync, openSync, readdirSync, rmSync, statSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import {
  type AttachedMetastore,
  type ExtentLocation,
  Metastore,
  MetastoreError,
  type NewObject,
  type TopicPartition,
} from '../../src/index.ts'
import { engineOf } from '../../src/main/api/metastore.ts'
import { Dice } from '../support/dice.ts'
import {
  answerOf,
  appended,
  drawQuestion,
  EMPTY_LOG,
  LOG_READS,
  type Log,
  type LogRead,
  type Question,
  replaced,
  truncated,
} from '../support/model/log-history.ts'
import { seedCount, seeds } from '../support/seeds.ts'
import { until } from '../support/until.ts'
import { type Caller, openCallers, SETUPS } from './callers.ts'
import { openStore } from './threads/actor.ts'

type Store = Metastore | AttachedMetastore

const SEEDS = seedCount('WAYMARK_PROPERTY_RUNS', 6)
const ROUNDS = 10
const CALLS = 50
const KEPT_TOPIC = '11111111-1111-4111-8111-111111111111'
const REMOVED_TOPIC = '22222222-2222-4222-8222-222222222222'

function only<T>([answer]: (T | MetastoreError)[]): T {
  if (answer instanceof MetastoreError) throw answer
  return answer
}

type Read = (store: Store, tp: TopicPartition, question: Question) => Promise<unknown>

const READS: Record<LogRead, Read> = {
  getOffsets: (store, tp) => store.getOffsets(tp),
  findByOffset: (store, tp, { minOffset }) => store.findByOffset(tp, minOffset),
  findByTimestamp: (store, tp, { timestamp, minOffset }) =>
    store.findByTimestamp(tp, timestamp, { minOffset }),
  listExtents: (store, tp, { minOffset, maxOffset, limit, reverse, includeObject }) =>
    store.listExtents(tp, { minOffset, maxOffset, limit, reverse, includeObject }),
  getOffsetForBytes: (store, tp, { bytes }) => store.getOffsetForBytes(tp, bytes),
  async getCompactionInfo(store, topicPartition, { minOffset }) {
    const spec = { topicPartition, minOffset, tombstoneRemovalBound: 0 }
    const info = only(await store.getCompactionInfo([spec]))
    return [info.dirtyRatio, info.earliestDirtyTimestamp]
  },
  getLevelingInfo: async (store, topicPartition, { minOffset, minExtentBytes }) =>
    only(await store.getLevelingInfo([{ topicPartition, minOffset, minExtentBytes }])).ranges,
}

class Partition {
  readonly tp: TopicPartition
  /** After all writes that were called. */
  log: Log | undefined
  /** Preregistered. */
  readonly ids: string[] = []
  readsUnderWay = 0

  constructor(topicId: string, partition: number) {
    this.tp = { topicId, partition }
  }

  write(store: Store, dice: Dice): Promise<unknown> {
    const topicPartition = this.tp
    const log = this.log ?? EMPTY_LOG
    const kind = log.extents.length < 2 ? 100 : dice.below(100)
    if (kind < 15) {
      const after = truncated(log, dice)
      this.log = after
      return store.setStartOffset(topicPartition, after.startOffset)
    }
    const ids = this.ids.splice(0, kind < 40 ? 2 : dice.pick([1, 3, 40]))
    const after = (kind < 40 ? replaced : appended)(log, dice, ids)
    this.log = after
    const added = after.extents.filter(({ objectId }) => ids.includes(objectId))
    const objects = added.map(extent => this.#objectOf(extent))
    if (kind < 40) {
      return store.replaceObjects({ objects, expectedEpochs: [{ topicPartition, epoch: 0 }] })
    }
    const terms = [{ topicPartition, terms: [{ term: 1, startOffset: log.nextOffset }] }]
    return store.addObjects({ objects, terms }, { onMisaligned: 'reject' })
  }

  #objectOf({ objectId, footerPosition, objectSizeBytes, ...range }: ExtentLocation): NewObject {
    const extents = [{ topicPartition: this.tp, ...range }]
    return { objectId, footerPosition, sizeBytes: objectSizeBytes, extents }
  }

  async read(store: Store, dice: Dice): Promise<void> {
    const { log } = this
    const name = dice.pick(LOG_READS)
    const question = drawQuestion(log ?? EMPTY_LOG, dice)
    this.readsUnderWay++
    const found = await READS[name](store, this.tp, question).catch(error => error.code ?? error)
    this.readsUnderWay--
    assert.deepEqual(found, answerOf(name, log, question), name)
  }
}

/** Deletes some files of the local cache, and overwrites a few bytes of others. */
function spoilCache(dataDir: string, dice: Dice): void {
  const directory = join(dataDir, 'cache')
  if (!existsSync(directory)) return
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.sst') || dice.chance(40)) continue
    const path = join(directory, name)
    try {
      const { size } = statSync(path)
      const file = openSync(path, 'r+')
      writeSync(file, 'damage', dice.below(Math.max(1, size - 6)))
      closeSync(file)
      if (dice.chance(50)) rmSync(path)
    } catch (error) {
      // A compaction has deleted the file.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}

async function runHistory(seed: number): Promise<void> {
  const dice = new Dice(seed)
  const writeOrder = dice.chance(30) ? 'partition' : 'shard'
  await using opened = await openStore({
    ...{ shards: 2, workers: dice.whole(1, 2), writeOrder, overload: 'wait' },
    readOrder: 'partition',
    readPath: (['auto', 'worker', 'caller'] as const)[seed % 3],
    blockCacheBytesMax: dice.pick([0, 65_536, 2 ** 24]),
    tableMemoryBytesMax: dice.pick([0, 2 ** 24]),
  })
  const owner = opened.store
  await using attached = seed % 2 === 0 ? await Metastore.attach(owner.share()) : undefined
  const caller = { store: attached ?? owner, owner, dataDir: opened.options.dataDir }
  await makeCalls(caller, dice, writeOrder, [KEPT_TOPIC, REMOVED_TOPIC])
}

async function makeCalls(
  { store, owner, dataDir }: Omit<Caller, 'name'>,
  dice: Dice,
  writeOrder: 'shard' | 'partition',
  [keptTopic, removedTopic]: string[],
): Promise<void> {
  const kept = [0, 1, 2, 3].map(partition => new Partition(keptTopic, partition))
  const doomed = new Partition(removedTopic, 0)
  const all = [...kept, doomed]
  // A follower retries a lookup that a flush overtakes, so it flushes between the rounds.
  const { isLeading } = engineOf(owner).shards[0]
  for (let round = 0; round < ROUNDS; round++) {
    const written = round < ROUNDS - 2 ? all : kept
    if (round === ROUNDS - 2) {
      await store.removeTopics([removedTopic])
      doomed.log = undefined
    }
    for (const { tp, ids } of written) {
      if (ids.length < 200) ids.push(...(await store.preregisterObjects(tp, 400)))
    }
    const calls: Promise<unknown>[] = []
    for (let i = 0; i < CALLS; i++) {
      const one = dice.pick(written)
      const isWrite = dice.chance(30) && one.ids.length >= 40
      // In partition order a later write may pass a read that waits.
      if (isWrite && writeOrder === 'partition') await until(() => one.readsUnderWay === 0)
      calls.push(isWrite ? one.write(store, dice) : dice.pick(all).read(store, dice))
      // A failure is reported below.
      calls[calls.length - 1].catch(() => {})
      if (i === CALLS / 2 && isLeading && dice.chance(70)) calls.push(owner.flush())
      if (dice.chance(15)) await setImmediate()
    }
    await Promise.allSettled(calls)
    await Promise.all(calls)
    if (!isLeading) await owner.flush()
    if (round === 3) await owner.compact()
    if (round > 3) spoilCache(dataDir, dice)
  }
}

for (const seed of seeds(SEEDS)) {
  test(`reads see the writes that were called before them, seed ${seed}`, () => runHistory(seed))
}

for (const seed of seeds(1)) {
  for (const setup of SETUPS.slice(1)) {
    test(`each caller's reads keep their place among its writes on ${setup}, seed ${seed}`, async t => {
      const dice = new Dice(seed)
      const options = { overload: 'wait', readOrder: 'partition' } as const
      await using callers = await openCallers(setup, { ...options, blockCacheBytesMax: 65_536 })
      for (const caller of callers.all) {
        const topics = [randomUUID(), randomUUID()]
        await t.test(caller.name, () => makeCalls(caller, dice, 'shard', topics))
      }
    })
  }
}
