/**
 * Goal: fetches that start late and share reads are linearizable, and lose no wake-up, while leaders
 * are killed, cut off and paused. A dead shard delays them no longer than other fetches.
 * Method: consumers (followed-logs.ts) on four members and a stateless node, in virtual time.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { LateStarts } from '../../../src/main/api/late-starts.ts'
import { SharedRead } from '../../../src/main/api/shared-read.ts'
import { sleep } from '../../../src/shared/clock.ts'
import { append, basesOf, newRequest, partitionOf } from '../../store/append/calls.ts'
import { FollowedLogs } from '../../store/append/followed-logs.ts'
import { Dice } from '../../support/dice.ts'
import { runSeeds, seedCount } from '../../support/seeds.ts'
import { begun } from './fault-play.ts'
import type { NodeSettings } from './settings.ts'
import type { SimNode } from './sim-node.ts'
import { type Stage, simulateNodes } from './simulation.ts'
import { begin, openStateless, partitionIn, succeed, until } from './slow-calls.ts'
import { slowSettings } from './slow-conditions.ts'
import { NO_CUT } from './tcp.ts'

const SETTINGS: Partial<NodeSettings> = {
  ...slowSettings(new Dice(1), 'thin link'),
  nodes: 4,
  replicationFactor: 3,
  shards: 2,
  keys: 1,
  electionTimeoutMs: 1000,
  heartbeatIntervalMs: 100,
  readLeases: false,
}
const PARTITIONS = Array.from({ length: 6 }, (_, i) => partitionOf(i))
const FAULTS = ['none', 'kill', 'cut off', 'cut from members', 'pause', 'kill'] as const
const WAITING = { awaitWrites: false, partial: true, waitMs: 5000 }

async function playFaults(stage: Stage, dice: Dice): Promise<void> {
  const { nodes, tcp, queue, calm } = stage
  const delayMs = dice.pick([0.5, 5, 40])
  tcp.delayMs = () => delayMs
  await begun(stage)
  const stateless = await openStateless(stage)
  const logs = new FollowedLogs(PARTITIONS, dice.fork())
  const follow = (node: SimNode): unknown =>
    begin(stage, node, async store =>
      logs.follow(`node ${node.id}`, store, node === stateless ? 8 : 3),
    )
  for (const node of [...nodes, stateless]) follow(node)
  for (const fault of FAULTS) {
    const leader = calm.leaderOf(dice.below(2))?.node ?? assert.fail('no leader')
    const strike = (): void => {
      if (fault === 'pause') leader.host.pause()
      else if (fault === 'kill') {
        logs.stop(`node ${leader.id}`)
        leader.stop('power', 'fetches wait for it')
      } else if (fault !== 'none') {
        const spared = fault === 'cut off' ? 0 : stateless.id
        tcp.cut = (from, to) => [from, to].includes(leader.id) && ![from, to].includes(spared)
      }
    }
    queue.after(dice.between(0, 300), strike)
    const writer = dice.pick(nodes.filter(node => node !== leader))
    await succeed(stage, 'appends', [writer, stateless], async store => {
      for (let i = 0; i < 6; i++) {
        await logs.append(store)
        await sleep(dice.pick([1, 20, 150]))
      }
    })
    await stage.pass(300)
    tcp.cut = NO_CUT
    leader.host.goOn()
    queue.after(0, () => leader.start())
    await until(stage, () => logs.lagging() || calm.unsettled())
    if (fault === 'kill') follow(leader)
  }
  logs.stop()
}

test('consumers get every append and no stale plan while leaders fail', async t => {
  const shared = t.mock.method(SharedRead.prototype, 'run').mock
  const delays = t.mock.method(LateStarts.prototype, 'delay').mock
  await runSeeds({
    count: seedCount('WAYMARK_NODE_SIM_SEEDS', 15),
    least: { sharedReads: 50, lateStarts: 50 },
    async run(seed) {
      for (const mock of [shared, delays]) mock.resetCalls()
      const settings = { ...SETTINGS, readLeases: seed % 3 === 0 }
      await simulateNodes(seed, settings, stage => playFaults(stage, new Dice(~seed)))
      const lateStarts = delays.calls.filter(({ result }) => result !== undefined).length
      return { sharedReads: shared.callCount(), lateStarts }
    },
  })
})

test('a dead shard holds up a fetch for half a second from its call', async () => {
  await simulateNodes(1, { ...SETTINGS, replicationFactor: 1 }, async stage => {
    await begun(stage)
    await succeed(stage, 'a fetch', [await openStateless(stage)], async store => {
      const requests = [0, 1].map(shard => ({
        topicPartition: partitionIn(store, shard),
        offset: 0,
      }))
      await store.planFetch(requests)
      stage.tcp.cut = from => from === 2
      const calledAtMs = stage.queue.nowMs
      const fetching = store.planFetch(requests, WAITING)
      await sleep(80)
      await append(store, { topicPartition: requests[0].topicPartition })
      assert.deepEqual(basesOf(await fetching), [[0], 'UNAVAILABLE'])
      assert.ok(stage.queue.nowMs - calledAtMs < 502)
      stage.tcp.cut = NO_CUT
    })
  })
})

test('a fetch gets the appends that its shards commit together, in two round trips', async () => {
  await simulateNodes(1, SETTINGS, async stage => {
    const roundTripMs = 10
    stage.tcp.delayMs = () => roundTripMs / 2
    await begun(stage)
    await succeed(stage, 'fetches', [await openStateless(stage)], async store => {
      const both = [0, 1].map(shard => ({ topicPartition: partitionIn(store, shard) }))
      // The second append comes before the fetch has begun to read.
      for (const [offset, pauseMs] of [300, 1].entries()) {
        const requests = await Promise.all(both.map(batch => newRequest(store, batch)))
        await store.planFetch(both.map(one => ({ ...one, offset })))
        const fetching = store.planFetch(
          both.map(one => ({ ...one, offset })),
          WAITING,
        )
        await sleep(pauseMs)
        await Promise.all(requests.map(request => store.append(request)))
        const acknowledgedAtMs = stage.queue.nowMs
        assert.deepEqual(basesOf(await fetching), [[offset], [offset]])
        assert.equal(Math.round((stage.queue.nowMs - acknowledgedAtMs) / roundTripMs), 1 + offset)
      }
    })
  })
})

test('a leader without a quorum serves no shared read', async () => {
  await simulateNodes(1, SETTINGS, async stage => {
    await begun(stage)
    await succeed(stage, 'fetches', [await openStateless(stage)], async store => {
      const requests = [{ topicPartition: partitionIn(store, 0), offset: 0 }]
      await store.planFetch(requests)
      stage.tcp.cut = from => from === 2 || from === 3
      const both = [1, 2].map(() => store.planFetch(requests, { ...WAITING, waitMs: 200 }))
      assert.deepEqual((await Promise.all(both)).flatMap(basesOf), ['UNAVAILABLE', 'UNAVAILABLE'])
      stage.tcp.cut = NO_CUT
    })
  })
})
