/**
 * Goal: lookups give extents of a state that the store had during the call, while a writer appends,
 * truncates and replaces, and while flushes, compactions and a small cache move the rows.
 * Method: one writer, which notes each state of a log before it asks for it; beside each write,
 * rounds of single lookups and batches.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  type ExtentLocation,
  Metastore,
  MetastoreError,
  type TopicPartition,
} from '../../src/index.ts'
import { Random } from '../support/random.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const STEPS = 60

interface Extent {
  readonly objectId: string
  readonly baseOffset: number
  readonly lastOffset: number
}

interface Log {
  readonly topicPartition: TopicPartition
  /** The last one may be under way. */
  readonly states: (readonly Extent[])[]
  acknowledged: number
}

async function write(store: Metastore, log: Log, random: Random): Promise<void> {
  const { topicPartition, states } = log
  const extents = states[log.acknowledged]
  const objectsOf = (made: readonly Extent[]) =>
    made.map(({ objectId, ...range }) => ({
      objectId,
      footerPosition: 10,
      sizeBytes: 20,
      extents: [{ topicPartition, ...range, maxTimestamp: 1, position: 0, sizeBytes: 10 }],
    }))
  const kind = extents.length < 100 ? 9 : random.below(6)
  if (kind === 0) {
    const kept = extents.slice(1 + random.below(40))
    states.push(kept)
    await store.setStartOffset(topicPartition, kept[0].baseOffset)
  } else if (kind === 1) {
    const [from, count] = [random.below(extents.length - 10), 1 + random.below(10)]
    const [objectId] = await store.preregisterObjects(topicPartition, 1)
    const made = {
      objectId,
      baseOffset: extents[from].baseOffset,
      lastOffset: extents[from + count - 1].lastOffset,
    }
    states.push([...extents.slice(0, from), made, ...extents.slice(from + count)])
    await store.replaceObjects({
      objects: objectsOf([made]),
      expectedEpochs: [{ topicPartition, epoch: 0 }],
    })
  } else {
    let next = (extents.at(-1)?.lastOffset ?? -1) + 1
    const terms = [{ topicPartition, terms: [{ term: 1, startOffset: next }] }]
    const ids = await store.preregisterObjects(topicPartition, 1 + random.below(150))
    const made = ids.map(objectId => {
      const baseOffset = next
      next += 1 + random.below(2 ** random.below(10))
      return { objectId, baseOffset, lastOffset: next - 1 }
    })
    states.push([...extents, ...made])
    await store.addObjects({ objects: objectsOf(made), terms })
  }
  log.acknowledged = states.length - 1
}

test('lookups beside a writer give extents of a state between their call and their answer', async t => {
  const folder = await temporaryDirectory()
  const store = await Metastore.open({
    dataDir: join(folder, 'data'),
    objectStore: `file:${join(folder, 'bucket')}`,
    durability: 'os',
    shards: 2,
    workers: 1,
    blockCacheBytesMax: 160 * 1024,
  })
  t.after(async () => {
    await store.close()
    await rm(folder, { recursive: true })
  })
  const topicId = randomUUID()
  const logs = Array.from(
    { length: 4 },
    (_, partition): Log => ({
      topicPartition: { topicId, partition },
      states: [[]],
      acknowledged: 0,
    }),
  )
  const [writes, reads] = [new Random(21), new Random(22)]
  for (const log of logs) await write(store, log, writes)

  const lookUp = async (isBatch: boolean): Promise<void> => {
    const queries = Array.from({ length: 16 }, () => {
      const log = logs[reads.below(logs.length)]
      const extents = log.states[log.acknowledged]
      const { baseOffset, lastOffset } = extents[reads.below(extents.length)]
      const offset = baseOffset + reads.below(lastOffset - baseOffset + 1)
      return { topicPartition: log.topicPartition, offset, log, since: log.acknowledged }
    })
    const asked = queries.map(({ topicPartition, offset }) => ({ topicPartition, offset }))
    const answers: (ExtentLocation | MetastoreError)[] = await (isBatch
      ? store.findByOffsets(asked)
      : Promise.all(asked.map(one => store.findByOffset(one.topicPartition, one.offset))))
    for (const [i, { log, offset, since }] of queries.entries()) {
      const answer = answers[i]
      if (answer instanceof MetastoreError) throw answer
      const possible = log.states
        .slice(since)
        .map(state => state.find(one => one.lastOffset >= offset)?.objectId)
      assert.ok(possible.includes(answer.objectId), `offset ${offset} is not in ${answer.objectId}`)
    }
  }

  for (let step = 0; step < STEPS; step++) {
    let isDone = false
    const writing = (async () => {
      await write(store, logs[writes.below(logs.length)], writes)
      if (step % 25 === 24) await store.compact()
      else if (step % 5 === 4) await store.flush()
    })().finally(() => {
      isDone = true
    })
    const reading = async (): Promise<void> => {
      for (let round = 0; round < 4 || (!isDone && round < 40); round++) {
        await lookUp(round % 2 === 0)
        await nextTurn()
      }
    }
    await Promise.all([writing, reading()])
  }
})
