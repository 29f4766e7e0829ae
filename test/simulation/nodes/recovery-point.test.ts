/**
 * Goal: a leader's recoveryPointMs is at least the age of the oldest write that the bucket lacks.
 * Method: three whole nodes in virtual time. The bucket is slow, fails, or rejects only the move of
 * its pointer, while nodes are cut off and leaders change. The truth comes from the bucket.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Dice } from '../../support/dice.ts'
import { FAIR_BUCKET } from './bucket.ts'
import { begun } from './fault-play.ts'
import type { NodeSettings } from './settings.ts'
import type { SimNode } from './sim-node.ts'
import { type Stage, simulateNodes } from './simulation.ts'

const SETTINGS: Partial<NodeSettings> = {
  nodes: 3,
  replicationFactor: 3,
  shards: 1,
  changesMembers: false,
  electionTimeoutMs: 500,
  heartbeatIntervalMs: 100,
  keys: 1,
  valueBytesMax: 100,
  memtableBytesMax: 65_536,
  logBytesMax: 1_000_000,
  flushIntervalMs: 2000,
}
const STEP_MS = 100
const PHASES = 24
const WEATHERS = [{}, {}, { latencyMs: 1500 }, { failedPercent: 100 }, { lostPercent: 50 }]

class Scene {
  /** The leaders whose figure was compared while the bucket lacked a write. */
  readonly compared = new Set<number>()
  isPointerStuck = false
  readonly #stage: Stage
  /** When each write was first seen to be committed, from sequence 1 on. */
  readonly #committedAt: number[] = []

  constructor(stage: Stage) {
    this.#stage = stage
    for (const { bucket } of stage.nodes) {
      const put = bucket.put.bind(bucket)
      bucket.put = (key, ...rest) =>
        this.isPointerStuck && key.endsWith('/committed')
          ? Promise.reject(new Error('the pointer is stuck'))
          : put(key, ...rest)
    }
  }

  setWeather(weather: object): void {
    for (const { bucket } of this.#stage.nodes) bucket.weather = { ...FAIR_BUCKET, ...weather }
  }

  /** Connects all nodes but this one. */
  cutOff(nodeId: number): void {
    const { network, nodes } = this.#stage
    const links = nodes.flatMap(from => nodes.map(to => ({ from: from.id, to: to.id })))
    network.mend(links)
    network.cut(
      links.filter(({ from, to }) => from === nodeId || to === nodeId),
      'lose',
    )
  }

  write(): void {
    const { queue, clients, nodes } = this.#stage
    for (const node of nodes.filter(({ open }) => open?.shards[0].isLeading)) {
      const value = `${node.id}-${queue.nowMs}`
      queue.after(0, () => clients.call(0, node, { do: 'put', key: `0/${value}`, value }, () => {}))
    }
  }

  /** Lets time pass, and compares at each step. @returns the greatest figure */
  async watch(forMs: number): Promise<number> {
    const { queue, nodes } = this.#stage
    const figures: number[] = []
    for (let ms = 0; ms < forMs; ms += STEP_MS) {
      for (const node of nodes) {
        queue.after(0, () => node.host.run(() => figures.push(this.#compare(node))))
      }
      await this.#stage.pass(STEP_MS)
    }
    return Math.max(...figures)
  }

  /** @returns the node's figure; 0 unless it leads */
  #compare({ id, open }: SimNode): number {
    if (!open?.shards[0].isLeading) return 0
    const { queue, bucket } = this.#stage
    const { uuid, visibleSequence } = open.shards[0]
    while (this.#committedAt.length < visibleSequence) this.#committedAt.push(queue.nowMs)
    const figure = open.status().recoveryPointMs
    const stored = bucket.tails.reach(uuid, bucket.guard.flushedSequence(uuid))
    if (stored < visibleSequence) {
      const truth = Math.max(1, Math.floor(queue.nowMs - this.#committedAt[stored]))
      assert.ok(figure >= truth, `node ${id} reports ${figure} ms, and the truth is ${truth} ms`)
      this.compared.add(id)
    }
    return figure
  }
}

for (const tailIntervalMs of [500, null]) {
  const name = tailIntervalMs === null ? 'without tails' : 'with tails'
  const play = async (act: (scene: Scene) => Promise<void>): Promise<void> => {
    await simulateNodes(1, { ...SETTINGS, tailIntervalMs }, async stage => {
      await begun(stage)
      const scene = new Scene(stage)
      await act(scene)
      scene.isPointerStuck = false
      scene.setWeather({})
      scene.cutOff(0)
      await stage.expectCalm()
      assert.equal(await scene.watch(STEP_MS), 0)
    })
  }

  test(`${name}, a flush counts only when the pointer names it`, () =>
    play(async scene => {
      scene.isPointerStuck = true
      scene.write()
      await scene.watch(5000)
      scene.cutOff(1)
      assert.ok((await scene.watch(3000)) > 0)
    }))

  test(`${name}, a new leader knows the age of writes that reached it late`, () =>
    play(async scene => {
      await scene.watch(40_000)
      scene.setWeather({ failedPercent: 100 })
      scene.cutOff(1)
      await scene.watch(2000)
      scene.write()
      await scene.watch(3000)
      // Each of the others takes over once the leader is cut off.
      for (const nodeId of [0, 2, 0, 3]) {
        scene.cutOff(nodeId)
        assert.ok(
          (await scene.watch(2500)) < 35_000,
          'it does not count from the start of the node',
        )
      }
      assert.ok(scene.compared.size > 1)
    }))

  test(`${name}, the figure is a bound under random faults`, () =>
    play(async scene => {
      const dice = new Dice(1)
      for (let phase = 0; phase < PHASES; phase++) {
        scene.setWeather(dice.pick(WEATHERS))
        scene.isPointerStuck = dice.chance(30)
        scene.cutOff(dice.pick([0, 0, 1, 1, 2, 3]))
        for (let round = 0; round < 4; round++) {
          if (dice.chance(50)) scene.write()
          await scene.watch(700)
        }
      }
      assert.ok(scene.compared.size > 1)
    }))
}
