/**
 * Goal: a sick member of three gives up its shards within five election timeouts, says why, and
 * gets them back only after a while of health. A trouble that all members share moves nothing.
 * Method: whole nodes in virtual time, with one fault at a time. Writes go through every node to
 * every shard, and are timed by the simulated clock.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { PROBE_PREFIX } from '../../../src/codec/bucket/bucket-layout.ts'
import { MetastoreError } from '../../../src/codec/errors.ts'
import type { Trouble } from '../../../src/index.ts'
import type { Engine } from '../../../src/main/node/engine.ts'
import type { IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import { FAIR_BUCKET } from './bucket.ts'
import { begun } from './fault-play.ts'
import type { NodeSettings } from './settings.ts'
import type { SimNode } from './sim-node.ts'
import { type Play, type Stage, simulateNodes } from './simulation.ts'

const TIMEOUT_MS = 500
const SHARDS = [0, 1, 2]
const SETTINGS: Partial<NodeSettings> = {
  nodes: 3,
  replicationFactor: 3,
  shards: SHARDS.length,
  changesMembers: false,
  electionTimeoutMs: TIMEOUT_MS,
  heartbeatIntervalMs: 100,
  keys: 1,
  valueBytesMax: 100,
  segmentBytesMax: 4096,
  memtableBytesMax: 65_536,
  logBytesMax: 1_000_000,
  flushIntervalMs: 60_000,
  tailIntervalMs: 1000,
}
/** A bad bucket shows only when it is used. A broker uses it for each write. */
const BUSY_BUCKET: Partial<NodeSettings> = { tailIntervalMs: 100 }
/** Between two rounds of writes. */
const ROUND_MS = 250

interface Sickness {
  readonly name: string
  readonly part: Trouble['part']
  readonly problem: RegExp
  readonly turn: (node: SimNode, isOn: boolean) => void
}

function bucketWeather(weather: object): Sickness['turn'] {
  return ({ bucket }, isOn) => {
    bucket.weather = { ...FAIR_BUCKET, ...(isOn && weather) }
  }
}

function diskDelay(delayMs: number): Sickness['turn'] {
  return (node, isOn) => {
    node.diskDelayMs = isOn ? delayMs : 1
  }
}

const SICKNESSES: readonly Sickness[] = [
  {
    name: 'disk hangs',
    part: 'disk',
    problem: /writes to its disk do not return/,
    turn: (node, isOn) => node.hangDisk(isOn),
  },
  {
    name: 'disk is slow',
    part: 'disk',
    problem: /a write to its disk takes \d+ ms/,
    turn: diskDelay(90),
  },
  {
    name: 'disk crawls',
    part: 'disk',
    // A write and its sync may take three ticks here, which counts as a stall.
    problem: /a write to its disk takes \d+ ms|writes to its disk do not return/,
    turn: diskDelay(200),
  },
  {
    name: 'disk is full',
    part: 'disk',
    problem: /is full/,
    turn: (node, isOn) => node.fillDisk(isOn),
  },
  {
    name: 'workers hang',
    part: 'worker',
    problem: /worker does not respond/,
    turn: (node, isOn) => node.hangWorkers(isOn),
  },
  {
    name: 'bucket hangs',
    part: 'bucket',
    problem: /bucket/,
    turn: bucketWeather({ hungPercent: 100 }),
  },
  {
    name: 'bucket fails',
    part: 'bucket',
    problem: /bucket/,
    turn: bucketWeather({ failedPercent: 100 }),
  },
]

class Scene {
  readonly stage: Stage
  #writes = 0

  constructor(stage: Stage) {
    this.stage = stage
  }

  static async play(play: (scene: Scene) => Promise<void>, settings = {}): Promise<void> {
    const whole: Play = async stage => {
      await begun(stage)
      await play(new Scene(stage))
    }
    await simulateNodes(1, { ...SETTINGS, ...settings }, whole)
  }

  get leaders(): (number | undefined)[] {
    return SHARDS.map(shard => this.stage.calm.leaderOf(shard)?.node.id)
  }

  troublesOf(nodeId: number): string[] {
    const { troubles = [] } = (this.stage.nodes[nodeId - 1].open as Engine).status()
    return troubles.map(({ part, nodeId = '', state }) => `${part}${nodeId} ${state}`)
  }

  /**
   * Writes through every node to every shard, in rounds.
   * @returns the milliseconds of each write; endless for one that has no answer in the end
   */
  async write(timeouts: number): Promise<number[]> {
    const { clients, nodes, queue } = this.stage
    const times: number[] = []
    for (let round = 0; round < (timeouts * TIMEOUT_MS) / ROUND_MS; round++) {
      for (const node of nodes) {
        for (const shard of SHARDS) {
          const at = times.push(Number.POSITIVE_INFINITY) - 1
          const value = `${++this.#writes}`
          const input = { do: 'put', key: `${shard}/${value}`, value } as const
          const begunMs = queue.nowMs
          const ended = (isAnswered: boolean): void => {
            if (isAnswered) times[at] = queue.nowMs - begunMs
          }
          queue.after(0, () => clients.call(0, node, input, ended))
        }
      }
      await this.stage.pass(ROUND_MS)
    }
    return [...times]
  }

  /** Calls a node, and lets virtual time pass until it has answered. */
  async ask<T>(nodeId: number, call: (engine: Engine) => Promise<T>): Promise<T> {
    const node = this.stage.nodes[nodeId - 1]
    let answer: Promise<T> | undefined
    let isOver = false
    const end = (): void => {
      isOver = true
    }
    this.stage.queue.after(0, () =>
      node.host.run(() => {
        answer = call(node.open as Engine)
        answer.then(end, end)
      }),
    )
    while (!isOver) await this.stage.pass(10)
    return await (answer as Promise<T>)
  }

  async problemsAt(nodeId: number): Promise<string> {
    return (await this.ask(nodeId, engine => engine.overview())).problems.join('\n')
  }
}

function median(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[times.length >> 1]
}

function expectAnswered(times: readonly number[]): void {
  assert.equal(times.filter(ms => !Number.isFinite(ms)).length, 0, 'writes without an answer')
}

for (const { name, part, problem, turn } of SICKNESSES) {
  test(`a member whose ${name} gives up its shards, and gets them back later`, () =>
    Scene.play(
      async scene => {
        const { nodes, calm } = scene.stage
        const before = await scene.write(4)
        turn(nodes[0], true)
        const sick = await scene.write(5)
        // A commit needs no bucket.
        if (part === 'bucket') expectAnswered(sick.slice(0, -SHARDS.length * nodes.length))
        assert.deepEqual(scene.leaders, [2, 2, 3])
        assert.deepEqual(
          [1, 2, 3].map(id => scene.troublesOf(id)),
          [[`${part} sick`], [], []],
        )
        assert.ok(nodes[0].open?.clusterNode.health.shouldBeAvoided)
        const problems = await scene.problemsAt(2)
        assert.match(problems, /^[^\n]*ode 1 [^\n]*$/)
        assert.match(problems, problem)

        const terms = calm.terms()
        const meanwhile = await scene.write(6)
        expectAnswered(meanwhile)
        assert.ok(median(meanwhile) < 1.5 * median(before), `${median(meanwhile)} ms`)
        turn(nodes[0], false)
        await scene.stage.pass(9 * TIMEOUT_MS)
        assert.deepEqual(calm.terms(), terms, 'it gets no shard until it has been well for a while')
        await begun(scene.stage)
        assert.deepEqual([scene.leaders, scene.troublesOf(1)], [[1, 2, 3], []])
      },
      part === 'bucket' ? BUSY_BUCKET : {},
    ))

  test(`nothing moves when every member's ${name}, nor when that ends`, () =>
    Scene.play(async scene => {
      const { nodes, calm } = scene.stage
      const terms = calm.terms()
      for (const node of nodes) turn(node, true)
      await scene.write(4)
      await scene.stage.pass(12 * TIMEOUT_MS)
      const isOnlySlow = name === 'disk is slow' || name === 'disk crawls'
      if (!isOnlySlow) assert.match(await scene.problemsAt(2), problem)
      assert.ok(nodes.every(({ open }) => !open?.clusterNode.health.shouldBeAvoided))
      for (const node of nodes) turn(node, false)
      await begun(scene.stage)
      await scene.stage.pass(8 * TIMEOUT_MS)
      assert.deepEqual(calm.terms(), terms)
    }))
}

test('a bucket that is slow for all members gets few trials, and moves nothing', () =>
  Scene.play(async scene => {
    const { nodes, bucket, calm } = scene.stage
    const terms = calm.terms()
    let trials = 0
    const put = bucket.put.bind(bucket)
    bucket.put = (key, ...rest) => {
      if (key.startsWith(PROBE_PREFIX)) trials++
      return put(key, ...rest)
    }
    for (const node of nodes) node.bucket.weather = { ...FAIR_BUCKET, latencyMs: 8000 }
    for (let burst = 0; burst < 30; burst++) {
      await scene.write(0.5)
      await scene.stage.pass(2000)
    }
    assert.ok(trials > 0 && trials < 200, `${trials} puts`)
    assert.deepEqual(calm.terms(), terms)
    for (const node of nodes) node.bucket.weather = { ...FAIR_BUCKET }
    await begun(scene.stage)
  }))

interface Refusal {
  readonly method: 'get' | 'list' | 'delete'
  readonly prefix: string
  /** Work that meets the refusal. */
  readonly task: IoTask
}

const OBJECT = { key: 'object/a', offset: 0, length: 1, inParts: false }
const REFUSALS: Record<string, Refusal> = {
  'get the objects of callers': {
    ...{ method: 'get', prefix: 'object/' },
    task: { type: 'getCallerObject', ...OBJECT },
  },
  'get them for upkeep': {
    ...{ method: 'get', prefix: 'object/' },
    task: { type: 'getCallerObject', ...OBJECT, priority: 'upkeep' },
  },
  list: { method: 'list', prefix: '', task: { type: 'list', prefix: 'object/' } },
  delete: { method: 'delete', prefix: '', task: { type: 'deleteObjects', keys: ['object/b'] } },
}

/** @returns a function that ends the refusal */
function refuse({ bucket }: SimNode, { method, prefix }: Refusal): () => void {
  const allowed = bucket[method].bind(bucket) as (...call: unknown[]) => Promise<unknown>
  const refusal = new MetastoreError('UNAVAILABLE', '403', { details: { isRefusal: true } })
  const refusing = (keys: unknown, ...rest: unknown[]): Promise<unknown> =>
    String(keys).startsWith(prefix) ? Promise.reject(refusal) : allowed(keys, ...rest)
  Object.assign(bucket, { [method]: refusing })
  return () => void Object.assign(bucket, { [method]: allowed })
}

for (const [what, refusal] of Object.entries(REFUSALS)) {
  test(`a member that may not ${what} is sick, unless none may`, () =>
    Scene.play(async scene => {
      const { nodes, calm } = scene.stage
      const work = async (timeouts: number): Promise<void> => {
        for (let i = 0; i < timeouts; i++) {
          await assert.rejects(scene.ask(1, engine => engine.io.run(refusal.task)))
          await scene.stage.pass(TIMEOUT_MS)
        }
      }
      const terms = calm.terms()
      const [end, ...othersEnd] = nodes.map(node => refuse(node, refusal))
      await work(12)
      assert.deepEqual([scene.troublesOf(1), calm.terms()], [['bucket shared'], terms])
      // The trouble is forgotten when no work meets it any more.
      await scene.stage.pass(30 * TIMEOUT_MS)
      assert.deepEqual(scene.troublesOf(1), [])
      for (const end of othersEnd) end()
      await work(5)
      await scene.stage.pass(10 * TIMEOUT_MS)
      assert.deepEqual([scene.troublesOf(1), scene.leaders], [['bucket sick'], [2, 2, 3]])
      end()
      await begun(scene.stage)
    }))
}

test('neighbours that lose the bucket together all find out that others do better', () =>
  Scene.play(
    async scene => {
      const host = scene.stage.nodes.slice(0, 5)
      for (const node of host) node.bucket.weather = { ...FAIR_BUCKET, failedPercent: 100 }
      for (const { id } of host) {
        await scene.ask(id, async engine => {
          // It fails in the end, as it should.
          engine.io.run({ type: 'read', key: 'a' }).catch(() => {})
        })
      }
      await scene.stage.pass(12 * TIMEOUT_MS)
      for (const { id } of host) assert.deepEqual(scene.troublesOf(id), ['bucket sick'], `${id}`)
      for (const node of host) node.bucket.weather = { ...FAIR_BUCKET }
      await begun(scene.stage)
    },
    { nodes: 7, shards: 1 },
  ))

test('a member that pauses again and again gets no shard until that has ended', () =>
  Scene.play(async scene => {
    const { nodes, pass } = scene.stage
    const hasItBack: boolean[] = []
    for (let pause = 0; pause < 5; pause++) {
      nodes[0].host.pause()
      await pass(4 * TIMEOUT_MS)
      nodes[0].host.goOn()
      await pass(7 * TIMEOUT_MS)
      hasItBack.push(scene.leaders[0] === 1)
    }
    assert.deepEqual(hasItBack, [true, false, false, false, false])
    await pass(8 * TIMEOUT_MS)
    assert.deepEqual(scene.leaders, [1, 2, 3])
  }))

test('a member that is cut off again and again waits longer each time', () =>
  Scene.play(async scene => {
    const { network, pass } = scene.stage
    const links = [2, 3].flatMap(other => [
      { from: 1, to: other },
      { from: other, to: 1 },
    ])
    const tens: number[] = []
    for (let cut = 0; cut < 3; cut++) {
      network.cut(links, 'lose')
      await pass(3 * TIMEOUT_MS)
      network.mendAll()
      let timeouts = 3
      for (; scene.leaders[0] !== 1 && timeouts < 60; timeouts++) await pass(TIMEOUT_MS)
      tens.push(Math.floor(timeouts / 10))
    }
    assert.deepEqual(tens, [0, 1, 2])
  }))

test('the probation of a member does not run out while it is cut off', () =>
  Scene.play(async scene => {
    const { network, pass } = scene.stage
    const links = [2, 3].flatMap(other => [
      { from: 1, to: other },
      { from: other, to: 1 },
    ])
    const hasItBack: boolean[] = []
    // The first cut is free, and the second outlasts the probation that it causes.
    for (const timeouts of [3, 13]) {
      network.cut(links, 'lose')
      await pass(timeouts * TIMEOUT_MS)
      network.mendAll()
      await pass(9 * TIMEOUT_MS)
      hasItBack.push(scene.leaders[0] === 1)
    }
    assert.deepEqual(hasItBack, [true, false])
    await pass(12 * TIMEOUT_MS)
    assert.deepEqual(scene.leaders, [1, 2, 3])
  }))

test('a member that restarts, or hands over, gets all its shards back at the next look', () =>
  Scene.play(
    async scene => {
      const { nodes, queue, calm, pass } = scene.stage
      const led = (): number =>
        Array.from({ length: 12 }).filter((_, shard) => calm.leaderOf(shard)?.node.id === 1).length
      for (let restart = 0; restart < 3; restart++) {
        nodes[0].stop('process', 'the test')
        await pass(3 * TIMEOUT_MS)
        queue.after(0, () => nodes[0].start())
        await pass(6 * TIMEOUT_MS)
        assert.equal(led(), 4)
      }
      for (let move = 0; move < 3; move++) {
        await scene.ask(1, engine => engine.transferLeadership(0, 2))
        await pass(5 * TIMEOUT_MS)
        assert.equal(led(), 4)
      }
    },
    { shards: 12 },
  ))

test('a disk that is a little slow moves nothing, and does not slow commits', () =>
  Scene.play(async scene => {
    const before = await scene.write(6)
    scene.stage.nodes[0].diskDelayMs = 15
    const meanwhile = await scene.write(6)
    const ofShard0 = (times: number[]): number => median(times.filter((_, i) => i % 3 === 0))
    assert.ok(ofShard0(meanwhile) < 1.5 * ofShard0(before), `${ofShard0(meanwhile)} ms`)
    assert.deepEqual(scene.leaders, [1, 2, 3])
  }))

const CUTS = {
  'both ways': [
    { from: 1, to: 3 },
    { from: 3, to: 1 },
  ],
  'one way': [{ from: 1, to: 3 }],
}

for (const [how, links] of Object.entries(CUTS)) {
  test(`with a link that is cut ${how}, the member that reaches all gets the shards`, () =>
    Scene.play(async scene => {
      const { nodes, network, calm } = scene.stage
      // The groups rest.
      await scene.stage.pass(4 * TIMEOUT_MS)
      network.cut(links, 'lose')
      for (let look = 0; look < 50; look++) {
        await scene.stage.pass(TIMEOUT_MS / 10)
        const isReady = ({ open }: SimNode): boolean =>
          SHARDS.every(shard => open?.clusterNode.lacksLeader(shard) === false)
        assert.ok(nodes.every(isReady), 'probes take no node out')
      }
      assert.deepEqual(scene.leaders, [2, 2, 2])
      const terms = calm.terms()
      expectAnswered(await scene.write(10))
      assert.deepEqual(calm.terms(), terms)
      for (const nodeId of [1, 2]) {
        assert.match(
          await scene.problemsAt(nodeId),
          /^The link between nodes 1 and 3 is cut[^\n]*$/,
        )
      }
      network.mendAll()
      await begun(scene.stage)
    }))
}

test('a leader gives up a shard if only a member without a replica cannot reach it', () =>
  Scene.play(
    async scene => {
      const links = [
        { from: 1, to: 4 },
        { from: 4, to: 1 },
      ]
      const { network, nodes } = scene.stage
      await scene.ask(1, engine => engine.transferLeadership(0, 1))
      network.cut(links, 'lose')
      await scene.ask(4, engine => engine.flush(0))
      assert.deepEqual(scene.troublesOf(1), ['link4 sick'])
      assert.equal(nodes[0].open?.shards[0].isLeading, false)
      network.mendAll()
    },
    { nodes: 5, shards: 1 },
  ))

test('a member that is down makes no other one sick', () =>
  Scene.play(async scene => {
    scene.stage.nodes[2].stop('power', 'the test')
    await scene.stage.pass(20 * TIMEOUT_MS)
    assert.deepEqual([scene.troublesOf(1), scene.troublesOf(2)], [[], []])
    scene.stage.queue.after(0, () => scene.stage.nodes[2].start())
    await begun(scene.stage)
  }))

test('an operator moves a shard whose writes hang, and none to a member that hangs', () =>
  Scene.play(async scene => {
    const { nodes } = scene.stage
    // With all workers hung, nothing moves by itself.
    for (const node of nodes) node.hangWorkers(true)
    await scene.write(1)
    await scene.ask(2, engine => engine.transferLeadership(0, 2))
    assert.ok(nodes[1].open?.clusterNode.node.isLeader(0))
    for (const node of nodes.slice(1)) node.hangWorkers(false)
    await scene.write(10)
    const refused = scene.ask(2, engine => engine.transferLeadership(0, 1))
    await assert.rejects(refused, /not ready to lead/)
    nodes[0].hangWorkers(false)
    await begun(scene.stage)
  }))
