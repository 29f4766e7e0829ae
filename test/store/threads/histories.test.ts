/**
 * Goal: a read on any thread sees every write that was acknowledged on any thread, under flushes,
 * compactions, small caches and lost leaderships.
 * Method: real threads record what they asked and were told, by one shared counter. The
 * linearizability checker judges all of it together. Single cases stop a cluster at one point.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { Commit } from '../../../src/main/shard/commit.ts'
import { assertLinearizable } from '../../support/linearizability/checker.ts'
import type { Operation } from '../../support/linearizability/history.ts'
import {
  type KeyValueInput,
  type KeyValueOutput,
  keyValue,
} from '../../support/linearizability/key-value.ts'
import { until } from '../../support/until.ts'
import { leadBy } from '../cluster/calls.ts'
import { TestCluster } from '../cluster/test-cluster.ts'
import { Actor, openStore, outcomeOf, type Stage, sharedWords, TP, text } from './actor.ts'

type Noted = Operation<KeyValueInput, KeyValueOutput>
const [CLOCK, STOP] = [0, 1]
/** One frame for each few blocks that the rows have. */
const SMALL = { memtableBytesMax: 65_536, blockCacheBytesMax: 65_536 }

/** Three callers put and get 16 keys until they are stopped. Values fill a quarter of a block. */
async function record(
  { rows, tp, text }: Pick<Stage, 'rows' | 'tp' | 'text'>,
  words: Int32Array,
  thread: number,
  readsSync: boolean,
): Promise<Noted[]> {
  const noted: Noted[] = []
  const call = async (process: number, i: number) => {
    const key = `${(i * 7 + process * 3) % 16}`
    const value = `${process}/${i}`
    const isPut = (i + (i >> 4)) % 3 === 0
    const input: KeyValueInput = isPut ? { do: 'put', key, value } : { do: 'get', key }
    const calledAt = Atomics.add(words, 0, 1)
    try {
      if (isPut) await rows.put(tp, key, Buffer.from(value.padEnd(1000)))
      const isSync = readsSync && i % 2 === 0
      const found = isPut ? null : isSync ? rows.getSync(tp, key) : await rows.get(tp, key)
      const output = isPut ? null : text(found).trim()
      noted.push({ process, input, output, calledAt, returnedAt: Atomics.add(words, 0, 1) })
    } catch (error) {
      const { code } = error as { code: string }
      if (readsSync ? code !== 'OVERLOADED' : !/UNAVAIL|INDETERM|OVERLOAD/.test(code)) throw error
      if (code !== 'INDETERMINATE') return
      noted.push({ process, input, output: undefined, calledAt, returnedAt: Infinity })
    }
  }
  const caller = async (process: number) => {
    for (let i = 0; Atomics.load(words, 1) === 0; i++) {
      await call(process, i)
      if (i % 4 === 0) await new Promise(resolve => setTimeout(resolve, 1))
    }
  }
  await Promise.all([0, 1, 2].map(i => caller(3 * thread + i)))
  return noted
}

async function judge(words: Int32Array, histories: Promise<Noted[]>[]): Promise<void> {
  Atomics.store(words, STOP, 1)
  const all = await Promise.all(histories)
  for (const one of all) assert.ok(one.some(({ output }) => typeof output === 'string' && output))
  assertLinearizable(
    keyValue,
    all.flat().sort((a, b) => a.calledAt - b.calledAt),
  )
}

/** Resolves when the callers have made some more calls. */
function goneOn(words: Int32Array): Promise<void> {
  const from = Atomics.load(words, CLOCK)
  return until('calls go on', async () => Atomics.load(words, CLOCK) > from + 600)
}

test('three threads and the main thread are linearizable under flushes and compactions', async () => {
  await using own = await openStore(SMALL)
  const actors = await Promise.all([1, 2, 3].map(() => Actor.attach(own.store)))
  const words = sharedWords()
  const histories = actors.map((actor, i) => actor.run(record, words, i + 1, true))
  histories.push(record({ rows: own.rows, tp: TP, text: text as Stage['text'] }, words, 0, true))
  try {
    for (let i = 0; i < 20; i++) {
      await Promise.race([goneOn(words), ...histories])
      await (i % 3 === 0 ? own.store.compact() : own.store.flush())
    }
    await judge(words, histories)
  } finally {
    Atomics.store(words, STOP, 1)
    for (const actor of actors) await actor[Symbol.asyncDispose]()
  }
})

for (const [voters, readLeases] of [
  [3, false],
  [3, true],
  [5, false],
  [5, true],
] as const) {
  test(`threads on ${voters} nodes are linearizable while leaders change, leases ${readLeases}`, async () => {
    const settings = { hasWires: true, cluster: { readLeases, replicationFactor: voters } }
    await using cluster = await TestCluster.start(voters, { shards: 1, ...SMALL }, settings)
    const nodes = [1, 2, 3].map(nodeId => cluster.node(nodeId))
    const actors = await Promise.all(nodes.map(node => Actor.attach(node)))
    const words = sharedWords()
    const histories = actors.map((actor, i) => actor.run(record, words, i, false))
    try {
      for (let i = 0; i < 4; i++) {
        await Promise.race([goneOn(words), ...histories])
        const leader = nodes[0].leaderOf(0)?.nodeId ?? 1
        if (i % 2 === 0) await outcomeOf(nodes[0].transferLeadership(0, 1 + (leader % 3)))
        else {
          cluster.network.cutOff(leader)
          await Promise.race([goneOn(words), ...histories])
          cluster.network.heal()
        }
      }
      await judge(words, histories)
    } finally {
      for (const actor of actors) await actor[Symbol.asyncDispose]()
    }
  })
}

test('hand-overs of the leadership fail no write of a thread, and keep their order', async () => {
  await using cluster = await TestCluster.start(3, { shards: 1, durability: 'os' })
  await leadBy(cluster.node(1), 1)
  await using actor = await Actor.attach(cluster.node(1))
  const words = sharedWords()
  const chain = actor.run(async ({ rows, tp }, words) => {
    const underWay: Promise<void>[] = []
    for (let i = 0; Atomics.load(words, 1) === 0; i++) {
      const expect = [{ key: 'a', value: i === 0 ? null : Buffer.from(`${i - 1}`) }]
      underWay.push(
        rows.batch(tp, [{ type: 'put', key: 'a', value: Buffer.from(`${i}`) }], { expect }),
      )
      if (underWay.length > 50) await underWay.shift()
      Atomics.add(words, 0, 1)
    }
    await Promise.all(underWay)
  }, words)
  for (const to of [2, 1, 3, 1]) {
    await Promise.race([goneOn(words), chain])
    await outcomeOf(cluster.node(1).transferLeadership(0, to))
  }
  Atomics.store(words, STOP, 1)
  await chain
  const last = await cluster.node(2).records('k').get(TP, 'a')
  assert.equal(text(last), `${words[CLOCK] - 1}`)
  await until('the thread knows the leader', async () => {
    const known = await actor.run(({ store }) => store.leaderOf(0))
    return known !== undefined && known.term === cluster.node(1).leaderOf(0)?.term
  })
})

test('a thread that reads and writes without a pause returns to its own ring', async t => {
  await using cluster = await TestCluster.start(3, { shards: 1, durability: 'os' })
  await leadBy(cluster.node(1), 1)
  await using attached = await Metastore.attach(cluster.node(1).share())
  const [rows, words] = [attached.records('k'), sharedWords()]
  const admits = t.mock.method(Commit.prototype, 'admit')
  const callers = Array.from({ length: 16 }, async () => {
    for (; words[STOP] === 0; words[CLOCK] += 2) {
      await Promise.all([rows.put(TP, 'a', Buffer.from('1')), rows.get(TP, 'a')])
    }
  })
  const { tenure } = engineOf(cluster.node(1)).shards[0]
  tenure?.beginHandOver()
  await sleep(20)
  tenure?.endHandOver()
  await goneOn(words)
  assert.ok(admits.mock.callCount() > 0)
  admits.mock.resetCalls()
  await goneOn(words)
  words[STOP] = 1
  await Promise.all(callers)
  assert.equal(admits.mock.callCount(), 0)
})

test('a leader that is cut off acknowledges nothing to its threads, and answers no read', async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 }, { hasWires: true })
  await leadBy(cluster.node(1), 1)
  await using attached = await Metastore.attach(cluster.node(1).share())
  const [rows, others] = [attached.records('k'), cluster.node(2).records('k')]
  await rows.put(TP, 'a', Buffer.from('old'))
  cluster.network.cutOff(1)
  const read = rows.get(TP, 'a')
  // The old leader refuses it by its own rows; the new one takes it.
  const expect = [{ key: 'a', value: Buffer.from('new') }]
  const other = await Metastore.attach(cluster.node(1).share())
  const checked = other.records('k').batch(TP, [{ type: 'delete', key: 'e' }], { expect })
  const lost = outcomeOf(rows.put(TP, 'b', Buffer.from('lost')))
  const repeated = rows.put(TP, 'c', Buffer.from('once'), { requestId: crypto.randomUUID() })
  await until('another node leads', async () => {
    return (await outcomeOf(others.put(TP, 'a', Buffer.from('new')))) === 'ok'
  })
  // Their sequences pass those of the lost writes.
  for (let i = 0; i < 5; i++) await others.put(TP, 'd', Buffer.from('1'))
  cluster.network.heal()
  assert.equal(text(await read), 'new')
  assert.equal(await lost, 'INDETERMINATE')
  await Promise.all([repeated, checked])
  assert.deepEqual((await rows.getMany(TP, ['b', 'c'])).map(text), ['', 'once'])
})

test('a write ends as INDETERMINATE when its deposed leader hears of no other', async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 }, { hasWires: true })
  await leadBy(cluster.node(1), 1)
  await using attached = await Metastore.attach(cluster.node(1).share())
  await attached.records('k').put(TP, 'a', Buffer.from('1'))
  cluster.network.cutOff(1)
  assert.equal(await outcomeOf(attached.records('k').delete(TP, 'a')), 'INDETERMINATE')
  cluster.network.heal()
})

test('a thread of a node that has lost its replica asks the leader', async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 })
  await leadBy(cluster.node(1), 1)
  await using attached = await Metastore.attach(cluster.node(3).share())
  const rows = attached.records('k')
  await rows.put(TP, 'a', Buffer.from('1'))
  assert.equal(text(await rows.get(TP, 'a', { consistency: 'leader' })), '1')
  await cluster.node(1).changeMembers({ remove: [3] })
  await until('it knows', async () => !engineOf(cluster.node(3)).clusterShards[0].hasReplica())
  await sleep(1)
  assert.throws(() => rows.getSync(TP, 'a'), { code: 'UNAVAILABLE', message: /no replica/ })
})
