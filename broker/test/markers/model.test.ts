/**
 * Goal: a `read_committed` consumer gets each committed record below the last stable offset and no
 * other, wherever it begins, and every answer moves it on.
 * Method: random overlapping transactions beside a plain list, read from each offset with answers of
 * one batch: through restarts, failovers, upkeep, restores and a read replica.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetastoreError } from 'waymark'
import { Dice } from '../../../test/support/dice.ts'
import { seeds } from '../../../test/support/seeds.ts'
import { Broker } from '../../src/index.ts'
import { ABORT_KEYS, TRANSACTION_ROWS } from '../../src/log/producers/transaction-rows.ts'
import { leaderAt, PATIENT, TIMEOUT } from '../cluster/calls.ts'
import {
  compacted,
  INTERRUPTIONS,
  intercept,
  LEAST_MEMORY,
  ON_DEMAND,
  partitionOf,
  topicOf,
} from '../compaction/support.ts'
import { ACKNOWLEDGE, FastScene } from '../fast/scene.ts'
import { deleteRecords } from '../model/calls.ts'
import { Scene as ReplicaScene } from '../replica/scene.ts'
import { pauseAtRandom } from '../support/random-pauses.ts'
import { withClient } from '../support/wire-client.ts'
import { RandomHistory } from './random-history.ts'
import { placeAt } from './writer.ts'

pauseAtRandom()

const SEEDS = Number(process.env.WAYMARK_BROKER_RUNS ?? 1)

async function countAbortRows(broker: Broker): Promise<number> {
  let count = 0
  for await (const _ of (await partitionOf(broker)).records(TRANSACTION_ROWS).scan(ABORT_KEYS)) {
    count++
  }
  return count
}

for (const seed of seeds(SEEDS)) {
  test(`from the bucket, through levelling and deletions, seed ${seed}`, TIMEOUT, async () => {
    const dice = new Dice(seed)
    const upkeep = { ...ON_DEMAND.upkeep, levelling: true }
    await using broker = await Broker.start({ upkeep, cacheBytesMax: 3000, topics: { topic: {} } })
    const history = new RandomHistory(placeAt(broker), dice)
    const topic = await topicOf(broker)
    const deleteBefore = async (offset: number): Promise<void> => {
      history.start = await withClient(broker.address, one => deleteRecords(one, topic, 0, offset))
      await history.check()
      await broker.advanceTime(0)
      await history.check()
    }
    for (let round = 0; round < 2; round++) {
      await history.play(80)
      await history.check()
      await deleteBefore(dice.whole(history.start, Math.ceil((history.start + history.stable) / 2)))
    }
    for (let i = 0; i < 10 && (await countAbortRows(broker)) === 0; i++) await history.play(20)
    assert.ok((await countAbortRows(broker)) > 0)
    await deleteBefore(-1)
    assert.equal(await countAbortRows(broker), 0)
    // The open transactions have lost their first records, and end all the same.
    await history.play(10)
    await history.finishAll()
    await history.check()
  })

  test(`through a read replica, seed ${seed}`, TIMEOUT, async () => {
    await using scene = await ReplicaScene.start()
    await scene.topic('topic')
    const history = new RandomHistory(placeAt(scene.source.broker), new Dice(seed))
    const replica = await scene.startReplica()
    for (let round = 0; round < 4; round++) {
      await history.play(20)
      if (round === 3) await history.finishAll()
      await scene.ship()
      await replica.refresh()
      await history.check(replica.broker.address)
    }
  })

  test(`through an interrupted compaction, seed ${seed}`, TIMEOUT, async t => {
    const dice = new Dice(seed)
    await using broker = await Broker.start({ ...ON_DEMAND, ...LEAST_MEMORY, topics: compacted() })
    const history = new RandomHistory(placeAt(broker), dice, true)
    history.longValueBytes = 200_000
    let interruptions = 0
    for (const { step, isAfter } of INTERRUPTIONS) {
      await history.play(25)
      let passing = step === 'commitCompaction' ? 0 : dice.below(2)
      const restore = intercept(t, broker, async (name, call) => {
        const isHit = name === step && passing-- <= 0
        const result = isHit && !isAfter ? undefined : await call()
        if (name !== 'put') await history.check()
        if (!isHit) return result
        interruptions++
        throw new MetastoreError('INDETERMINATE', 'interrupted')
      })
      await broker.advanceTime(0).catch(error => {
        if (!/interrupted/.test(error.message)) throw error
      })
      restore()
      await history.check()
    }
    assert.ok(interruptions > 1)
    const stored = async (): Promise<number[]> =>
      (await broker.records('topic', { ...PATIENT, uncommitted: true })).map(one => one.offset)
    await broker.advanceTime(0)
    const left = await stored()
    assert.ok(history.entries('open').every(({ offset }) => left.includes(offset)))

    await history.finishAll()
    await broker.advanceTime(0)
    const entries = await history.check()
    assert.equal(new Set(entries.map(({ key }) => key)).size, entries.length)
    const offsets = entries.map(({ offset }) => offset)
    assert.deepEqual(await stored(), offsets, 'no aborted record is left')
    assert.equal(await countAbortRows(broker), 0)
  })

  for (const by of ['bucket', 'log']) {
    test(`through failovers, acknowledged by the ${by}, seed ${seed}`, TIMEOUT, async () => {
      const topics = { topic: { configs: { [ACKNOWLEDGE]: by } } }
      await using cluster = await Broker.startCluster({ brokers: 3, topics })
      const place = { name: 'topic', leader: () => leaderAt(cluster, 'topic') }
      const history = new RandomHistory(place, new Dice(seed))
      await history.play(40)
      await history.check()
      await cluster.kill(await cluster.leaderOf('topic', 0))
      await history.check()
      await history.play(20)
      await history.finishAll()
      await history.check()
    })

    test(
      `through crashes and restores, acknowledged by the ${by}, seed ${seed}`,
      TIMEOUT,
      async () => {
        await using scene = await FastScene.start({}, Broker, 2)
        await scene.acknowledgeBy(by)
        const place = { name: 'topic', leader: async () => scene.broker.address }
        const history = new RandomHistory(place, new Dice(seed))
        await history.play(30)
        await scene.restart()
        await history.check()
        await history.play(30)
        // The answer to a transaction's batch tells that the bucket has all batches before it too.
        await history.writeInTransaction()
        await scene.restore()
        const aborted = await history.goOnAt(place)
        assert.ok(aborted > 0)
        assert.deepEqual(scene.broker.restored?.transactions, { committed: 0, aborted })
        assert.ok((scene.broker.restored?.adopted.records ?? 0) > 0)
        await history.check()
        await history.play(15)
        await history.check()
      },
    )
  }
}
