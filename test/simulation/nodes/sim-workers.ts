/** The shard workers of one process: loops on this thread, which get their turn after each event. */
import { setTimeout as sleep } from 'node:timers/promises'
import { orderedIds, stampVersion4 } from '../../../src/codec/uuid.ts'
import type { SimulatedWorkers } from '../../../src/main/node/world.ts'
import type { ShardThreads } from '../../../src/main/shard/shard-threads.ts'
import type { StartWorker } from '../../../src/main/threads/worker-thread.ts'
import { ShardLoop } from '../../../src/workers/shard-loop.ts'
import type { Dice } from '../../support/dice.ts'
import type { Host } from './host.ts'

const MAIN_DELAY_MS = 0.1
/** A worker that has waited for main so often waits for ever. */
const WAITS_MAX = 1000

export interface SimWorkersOptions {
  readonly host: Host
  readonly dice: Dice
  /** How long after an event a worker with something to do begins, at most. */
  readonly workerDelayMs: () => number
  readonly areWorkersHung: () => boolean
  /** Objects get the product's ids, which shared objects need. Default: random ones. */
  readonly hasOrderedIds?: boolean | undefined
}

export class SimWorkers implements SimulatedWorkers {
  readonly #options: SimWorkersOptions
  readonly #loops: ShardLoop[] = []
  readonly #plannedLoops = new Set<ShardLoop>()
  #threads: ShardThreads | undefined
  #isMainPlanned = false
  #waits = 0

  constructor(options: SimWorkersOptions) {
    this.#options = options
  }

  serve(threads: ShardThreads): void {
    this.#threads = threads
  }

  readonly startWorker: StartWorker = data => {
    const { dice, hasOrderedIds } = this.#options
    const randomId = (into: Uint8Array): void => {
      for (let i = 0; i < 16; i++) into[i] = dice.below(256)
      stampVersion4(into)
    }
    const newId = hasOrderedIds ? orderedIds(Date.now, randomId) : randomId
    const loop = new ShardLoop({ data, newId, waitForMain: () => this.#waitForMain() })
    this.#loops.push(loop)
    const ended = async (): Promise<void> => {
      while (!loop.isStopping) await sleep(1)
    }
    return { keepAwake: () => {}, ended }
  }

  /** After each event of the host: workers with something to do get their turn. */
  wake(): void {
    const { host, dice, workerDelayMs, areWorkersHung } = this.#options
    if (areWorkersHung()) return
    for (const loop of this.#loops) {
      if (loop.isIdle || this.#plannedLoops.has(loop)) continue
      this.#plannedLoops.add(loop)
      host.later(dice.between(0.01, workerDelayMs()), () => {
        this.#plannedLoops.delete(loop)
        this.#waits = 0
        if (loop.work()) this.#planMain()
      })
    }
  }

  /** Main handles what workers have answered. */
  #planMain(): void {
    if (this.#isMainPlanned) return
    this.#isMainPlanned = true
    const { host, dice } = this.#options
    host.later(dice.between(0.01, MAIN_DELAY_MS), () => {
      this.#isMainPlanned = false
      this.#threads?.handleResponses()
    })
  }

  /** Called in the middle of a worker's turn. Elsewhere main is another thread. */
  #waitForMain(): void {
    if (++this.#waits > WAITS_MAX) throw new Error('a worker waits for main for ever')
    this.#threads?.handleResponses()
  }

  /** The process has ended. */
  release(): void {
    for (const loop of this.#loops) loop.close()
  }
}
