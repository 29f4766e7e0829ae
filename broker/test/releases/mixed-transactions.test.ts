/**
 * Goal: transactions work whichever of their coordinators and leaders run 0.7.0.
 * Method: one of three brokers does. Each transaction has records and offsets in all shards.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerOf, COMMITS } from '../../../test/releases/release-builds.ts'
import { Broker } from '../../src/index.ts'
import { SHARDS, Trio } from '../round-trips/trio.ts'
import { quietStage } from '../support/kit.ts'
import { endsOf, NEW, OLD, offsetOf } from '../transactions/calls.ts'

const released = await brokerOf(COMMITS['0.7.0'])
const OPTIONS = { timeout: 300_000, skip: !released && 'it needs the git history' }

test('transactions commit and abort beside a broker of 0.7.0', OPTIONS, async () => {
  assert.ok(released)
  await using stage = await quietStage()
  const trio = await Trio.start(stage, [Broker, released.Broker, Broker])
  const [{ address }] = trio.brokers
  const { name, partitions } = await trio.topic('orders')
  const groups = SHARDS.map(shard => trio.groupIn(shard))
  let ended = 0
  for (const [home, versions] of [
    [0, OLD],
    [1, OLD],
    [1, NEW],
    [2, NEW],
  ] as const) {
    const producer = await trio.producerIn(home, versions)
    for (const isCommit of [true, false]) {
      ended++
      for (const [partition] of partitions) await producer.write(name, `${ended}`, partition)
      for (const group of groups) await producer.consume(group, name, ended)
      await producer.surely(() => producer.end(isCommit))
      await producer.reaches(isCommit ? 'CompleteCommit' : 'CompleteAbort')
    }
    for (const group of groups) assert.equal(await offsetOf(address, group, name), ended - 1)
  }
  for (const [shard, [partition]] of partitions.entries()) {
    assert.deepEqual(await endsOf(address, name, partition), [2 * ended, 2 * ended])
    const records = await trio.brokers[shard].records(name, { partition, encoding: 'utf8' })
    assert.equal(records.map(({ value }) => value).join(), '1,3,5,7')
  }
})
