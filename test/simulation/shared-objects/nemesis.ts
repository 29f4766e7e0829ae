/** Faults that strike around a collector's question to the other shards. */
import { ObjectHolds } from '../../../src/main/storage/object-holds.ts'
import type { Machine } from '../chains/machine.ts'
import type { Site } from '../chains/site.ts'
import { NO_CUT } from '../nodes/tcp.ts'

/** Some silences outlast the timeout of a question. */
const SILENCES_MS = [2000, 12_000, 12_000]
/** A call must come to its end between two faults. */
const RESPITE_MS = { crash: 4000, silence: 10_000 }
/** A collection of many shards takes longer than a respite, and could fail at every attempt. */
const FAULTY_MS_MAX = 25_000

export class Nemesis {
  readonly counts = {
    questions: 0,
    unanswered: 0,
    crashesBeforeQuestions: 0,
    crashesAfterQuestions: 0,
    silences: 0,
  }
  /** The chance of a fault before a question, and again after it. */
  percent: number
  readonly #site: Site
  #calmUntilMs = 0
  #calmFromMs = Number.POSITIVE_INFINITY

  constructor(site: Site) {
    this.#site = site
    this.percent = site.dice.pick(site.settings.nodes > 1 ? [30, 70] : [0, 15, 40])
  }

  /** Watches the product's questions during the story, and changes no answer. */
  async during(story: () => Promise<void>): Promise<void> {
    const { unheld } = ObjectHolds.prototype
    const around = this.#around.bind(this)
    ObjectHolds.prototype.unheld = function (...args) {
      return around(() => unheld.apply(this, args))
    }
    try {
      await story()
    } finally {
      ObjectHolds.prototype.unheld = unheld
    }
  }

  /** Runs a long call, which meets new faults only at first. */
  async lettingEnd(call: () => Promise<unknown>): Promise<void> {
    this.#calmFromMs = this.#site.queue.nowMs + FAULTY_MS_MAX
    await call()
    this.#calmFromMs = Number.POSITIVE_INFINITY
  }

  /** Pauses a node, or cuts it off from the other nodes. */
  silence({ id, host }: Machine): void {
    const { dice, queue, tcp, trace } = this.#site
    if (queue.nowMs < this.#calmUntilMs) return
    const [forMs, isCut] = [
      dice.pick(SILENCES_MS),
      id <= this.#site.settings.nodes && dice.chance(50),
    ]
    trace(() => `-- node ${id} is ${isCut ? 'cut off' : 'paused'} for ${forMs} ms`)
    this.counts.silences++
    this.#calmUntilMs = queue.nowMs + forMs + RESPITE_MS.silence
    if (isCut) tcp.cut = (from, to) => from === id || to === id
    else host.pause()
    queue.after(forMs, () => {
      tcp.cut = NO_CUT
      host.goOn()
    })
  }

  async #around<T>(ask: () => Promise<T>): Promise<T> {
    this.counts.questions++
    if (this.#mayStrike(0)) this.counts.crashesBeforeQuestions++
    const answer = await ask().catch((error: unknown) => {
      this.counts.unanswered++
      throw error
    })
    // The next effects are the delete in the bucket, and the write that deletes the row.
    if (this.#mayStrike(this.#site.dice.below(5))) this.counts.crashesAfterQuestions++
    return answer
  }

  /** @returns whether the collector's node crashes, after so many effects */
  #mayStrike(effects: number): boolean {
    const { dice, queue, machines, settings } = this.#site
    if (queue.nowMs < this.#calmUntilMs || !dice.chance(this.percent)) return false
    if (queue.nowMs >= this.#calmFromMs) return false
    const collector = this.#site.running() as Machine
    // Only the first cluster has several nodes.
    const hasPeers = settings.nodes > 1 && collector.id <= settings.nodes
    if (dice.chance(hasPeers ? 60 : 15)) {
      this.silence(hasPeers ? machines[dice.below(settings.nodes)] : collector)
      return false
    }
    this.#calmUntilMs = queue.nowMs + RESPITE_MS.crash
    const kind = dice.pick(['power', 'process'] as const)
    if (effects === 0) collector.host.die(kind, 'at a question')
    else collector.host.dieAfter(effects, kind)
    return true
  }
}
