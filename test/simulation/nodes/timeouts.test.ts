/**
 * Goal: no timeout between members takes something slow for dead, and none spares what is dead.
 * Method: whole nodes with their transport in virtual time. Node 1 leads the only shard.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Dice } from '../../support/dice.ts'
import { begun } from './fault-play.ts'
import type { NodeSettings } from './settings.ts'
import { type Play, type Stage, simulateNodes } from './simulation.ts'
import { begin, burst, KIND, partitionIn, succeed, until } from './slow-calls.ts'
import { slowSettings } from './slow-conditions.ts'
import { NO_CUT } from './tcp.ts'

const SETTINGS: Partial<NodeSettings> = {
  ...slowSettings(new Dice(1), 'thin link'),
  nodes: 3,
  replicationFactor: 3,
  shards: 1,
  keys: 1,
  electionTimeoutMs: 1000,
  heartbeatIntervalMs: 100,
  readLeases: false,
}
const PATIENT = { electionTimeoutMs: 30_000, heartbeatIntervalMs: 1000 }

async function simulate(settings: Partial<NodeSettings>, play: Play, seed = 1): Promise<void> {
  await simulateNodes(seed, { ...SETTINGS, ...settings }, async stage => {
    await begun(stage)
    await play(stage)
  })
}

/** Reads and deletes a row at once, just as a stall begins. @returns the outcome of the read */
async function take(
  stage: Stage,
  nodeId: number,
  stall: () => void,
  options = {},
): Promise<unknown> {
  const terms = stage.calm.terms()
  let outcome: unknown
  await succeed(stage, 'a take', [stage.nodes[nodeId - 1]], async store => {
    const [jobs, tp] = [store.records(KIND), partitionIn(store, 0)]
    await jobs.put(tp, 'job', Uint8Array.of(1))
    stall()
    const read = jobs.get(tp, 'job', options).then(
      row => row && 'the row',
      ({ code }) => code,
    )
    await jobs.delete(tp, 'job', options).catch(() => {})
    outcome = await read
  })
  assert.deepEqual(stage.calm.terms(), terms)
  return outcome
}

/** Node 4 has no replica, and still reaches the leader. */
function stallFollowers({ tcp, queue }: Stage, forMs: number): void {
  tcp.cut = from => from === 2 || from === 3
  queue.after(forMs, () => Object.assign(tcp, { cut: NO_CUT }))
}

test('a read whose quorum is slow never sees a later write, also when it is forwarded', async () => {
  for (const nodeId of [1, 4]) {
    await simulate({ ...PATIENT, nodes: 4 }, async stage => {
      const after = (stallMs: number, options?: object): Promise<unknown> =>
        take(stage, nodeId, () => stallFollowers(stage, stallMs), options)
      assert.equal(await after(3500), 'the row')
      assert.equal(await after(12_000, { timeoutMs: 60_000 }), 'the row')
      assert.equal(await after(12_000), 'UNAVAILABLE')
    })
  }
})

test('a read keeps its place through a pause of all members', () =>
  simulate({}, async stage => {
    const pauseAll = (): void => {
      for (const { host } of stage.nodes) {
        host.pause()
        stage.queue.after(3500, () => host.goOn())
      }
    }
    assert.equal(await take(stage, 1, pauseAll), 'the row')
  }))

test('a large stale read on a node without a replica keeps its first request', () =>
  simulate({ nodes: 4 }, async stage => {
    const [leader, , , outsider] = stage.nodes
    const keys = ['a', 'b', 'c', 'd', 'e']
    await succeed(stage, 'writes', [leader], async store => {
      const [records, tp] = [store.records(KIND), partitionIn(store, 0)]
      for (const key of keys) await records.put(tp, key, new Uint8Array(60_000))
    })
    let responses = 0
    stage.tcp.bytesPerMs = 70
    stage.tcp.onWrite = (_, frame) => {
      if (frame.length > 60_000) responses++
    }
    await succeed(stage, 'a read', [outsider], store =>
      store.records(KIND).getMany(partitionIn(store, 0), keys, { consistency: 'stale' }),
    )
    assert.equal(responses, 3)
  }))

test('small frames that queue for many seconds end no connection', () =>
  simulate({}, async stage => {
    const [leader] = stage.nodes
    const terms = stage.calm.terms()
    stage.tcp.bytesPerMs = 140
    for (let i = 0; i < 300; i++) {
      begin(stage, leader, burst(0, 2000, 2000))
      await stage.pass(2)
    }
    await succeed(stage, 'the last write', [leader], burst(0, 1, 1))
    assert.equal(leader.open?.clusterNode.networkStatus()?.network.incidents.silent, 0)
    assert.deepEqual(stage.calm.terms(), terms)
  }))

test('members that are 3 s apart connect, report and transfer, given a long election timeout', () =>
  simulate({ electionTimeoutMs: 6000, heartbeatIntervalMs: 500 }, async stage => {
    const [leader, , member] = stage.nodes
    stage.tcp.delayMs = () => 1500
    member.stop('process', 'it restarts')
    stage.queue.after(1, () => member.start())
    await until(stage, () => stage.calm.unsettled())
    await succeed(stage, 'calls', [leader], async store => {
      assert.equal((await leader.open?.clusterNode.members?.reports('all'))?.length, 2)
      await store.transferLeadership(0, member.id)
    })
  }))

test('a leader that fails under load is replaced within an election timeout and a half', async () => {
  // The second cut lets the copies of heartbeats through, but no entry.
  for (const [seed, packetBytesMax] of [-1, 1400].entries()) {
    const play: Play = async stage => {
      const [leader, ...others] = stage.nodes
      stage.tcp.bytesPerMs = 250
      begin(stage, leader, burst(0, 500_000, 20_000))
      await stage.pass(2000)
      assert.ok(leader.open?.shards[0].isLeading)
      stage.tcp.cut = (from, _, bytes) => from === leader.id && bytes > packetBytesMax
      await stage.pass(1500)
      assert.ok(
        others.some(({ open }) => open?.shards[0].isLeading),
        'there is no new leader',
      )
      stage.tcp.cut = NO_CUT
    }
    await simulate({}, play, seed)
  }
})
