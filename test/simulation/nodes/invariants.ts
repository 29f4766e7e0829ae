/**
 * What must hold of the nodes after every event:
 *
 *  1. The visible sequence, what took effect, and the installed manifest of a shard never go back
 *     while a node runs.
 *  2. What the newest manifest names that was installed is in the bucket (bucket-guard.ts).
 *  3. A node that leads a shard for writers is the only one in its term.
 *  4. The pointer of a shard in the bucket never goes back, whoever moves it.
 *  5. A log is cut only up to what a manifest covers that the node has installed.
 *  6. Tail objects never disagree, whoever has made them.
 *  7. What nodes say about leaders is right (leader-watch.ts).
 */
import assert from 'node:assert/strict'
import type { Engine } from '../../../src/main/node/engine.ts'
import type { Bucket } from './bucket.ts'
import { LeaderWatch, type SeenInTerms } from './leader-watch.ts'
import type { SimNode } from './sim-node.ts'

interface Seen {
  visible: number
  effect: number
  manifest: unknown
  flushed: number
  cut: number
  rebuilds: number
}

const SHARDS_MAX = 1024
const NOTHING: Seen = { visible: 0, effect: 0, manifest: null, flushed: 0, cut: 0, rebuilds: 0 }

export class Invariants {
  readonly #bucket: Bucket
  readonly #seen = new WeakMap<Engine, Seen[]>()
  /** By term * SHARDS_MAX + shard. */
  readonly #leaderOf = new Map<number, number>()
  readonly #watches = new WeakMap<Engine, LeaderWatch>()
  readonly #seenInTerms: SeenInTerms = []
  manifests = 0
  /** Times that a log was cut. */
  cuts = 0
  rebuilds = 0

  constructor(bucket: Bucket) {
    this.#bucket = bucket
  }

  /** Leaderships that began. */
  get leaderships(): number {
    return this.#leaderOf.size
  }

  observe({ id, running }: Pick<SimNode, 'id' | 'running'>): void {
    if (running === undefined) return
    assert.equal(this.#bucket.tails.defect, undefined)
    const { clusterNode } = running
    const seen = this.#seenOf(running)
    this.#watchOf(id, running).check()
    for (const shard of running.shards) {
      const { number } = shard
      const of = seen[number]
      // This runs after every event, so messages are made only for a breach.
      const fail = (what: string) => assert.fail(`shard ${number} of node ${id}: ${what}`)
      const { visibleSequence, progress, manifest } = shard
      if (!(visibleSequence >= of.visible)) fail(`visible ${of.visible}, then ${visibleSequence}`)
      if (!(progress.index >= of.effect)) fail(`effect ${of.effect}, then ${progress.index}`)
      of.visible = visibleSequence
      this.rebuilds += shard.generation - of.rebuilds
      of.rebuilds = shard.generation
      of.effect = progress.index
      if (manifest !== of.manifest && manifest !== null) {
        of.manifest = manifest
        this.manifests++
        if (!(manifest.lastSequence >= of.flushed)) fail('a manifest of before')
        of.flushed = manifest.lastSequence
        this.#bucket.guard.wasInstalled(manifest)
      }
      const cut = (running.disk?.firstIndex(number) ?? 1) - 1
      if (cut > of.cut) this.cuts++
      of.cut = cut
      const term = clusterNode.node.term(number) ?? 0
      const inTerms = this.#seenInTerms[number]
      if (visibleSequence > (inTerms.get(term) ?? 0)) inTerms.set(term, visibleSequence)
      if (shard.isLeading) this.#leads(id, number, term)
    }
  }

  #watchOf(id: number, engine: Engine): LeaderWatch {
    let watch = this.#watches.get(engine)
    if (watch === undefined) {
      for (const { number } of engine.shards) this.#seenInTerms[number] ??= new Map()
      watch = new LeaderWatch(id, engine, this.#seenInTerms)
      this.#watches.set(engine, watch)
    }
    return watch
  }

  #leads(id: number, shard: number, term: number): void {
    const key = term * SHARDS_MAX + shard
    const known = this.#leaderOf.get(key)
    if (known === undefined) this.#leaderOf.set(key, id)
    else if (known !== id)
      assert.fail(`nodes ${known} and ${id} lead shard ${shard} in term ${term}`)
  }

  #seenOf(engine: Engine): Seen[] {
    let seen = this.#seen.get(engine)
    if (seen === undefined) {
      seen = engine.shards.map(() => ({ ...NOTHING }))
      this.#seen.set(engine, seen)
    }
    return seen
  }
}
