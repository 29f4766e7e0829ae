/**
 * Writers that give each write a key of its own, and the record of what they were told. A node, or a
 * restore, must have every write that was acknowledged, and none that was rejected.
 */
import assert from 'node:assert/strict'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { TP_BYTES } from '../../../src/codec/keys.ts'
import { MetastoreWrites } from '../../../src/main/api/metastore-writes.ts'
import { RecordStore } from '../../../src/main/api/record-store.ts'
import type { Engine } from '../../../src/main/node/engine.ts'
import { Producers } from '../../store/append/producers.ts'
import { PLACES } from '../../store/cluster/calls.ts'
import type { Dice } from '../../support/dice.ts'
import { Callers } from '../core/callers.ts'
import type { EventQueue } from '../core/event-queue.ts'
import type { Trace } from '../core/trace.ts'
import { REFUSALS } from '../nodes/clients.ts'
import type { Machine } from './machine.ts'
import type { ChainSettings } from './settings.ts'

/** Between two writes, at most. A burst makes the pause so many times as long. */
const THINK_MS = 60
/** A node that has so many writes in flight gets no new burst. */
const IN_FLIGHT_MAX = 4
const IDLE_SHARD_PERCENT = 3
const PARTITION = { topicId: '', partition: 0 }

export interface LedgerOptions {
  readonly settings: ChainSettings
  readonly queue: EventQueue
  readonly dice: Dice
  readonly trace: Trace
  readonly machines: () => readonly Machine[]
  readonly onDefect: (error: unknown) => void
}

interface Write {
  readonly key: string
  readonly shard: number
  readonly value: Uint8Array
  outcome: 'unknown' | 'acknowledged' | 'rejected'
  endMs: number
}

/** The public calls of a node, with a stock of ids that lives as long as the node. */
class Calls extends MetastoreWrites {
  static readonly #known = new WeakMap<Engine, Calls>()

  static of(engine: Engine): Calls {
    if (!Calls.#known.has(engine)) Calls.#known.set(engine, new Calls(engine))
    return Calls.#known.get(engine) as Calls
  }
}

export class Ledger extends Callers {
  acknowledged = 0
  acknowledgedBytes = 0
  /** The message of the last write that has failed. */
  lastError = 'they hang'
  readonly producers: Producers | undefined
  readonly #options: LedgerOptions
  readonly #writes: Write[] = []
  readonly #inFlight = new WeakMap<Engine, number>()
  /** Values are parts of this, so they do not compress. */
  readonly #noise: Uint8Array

  constructor(options: LedgerOptions) {
    super(options, THINK_MS * options.settings.burst)
    this.#options = options
    this.#noise = Uint8Array.from({ length: 65_536 }, () => options.dice.below(256))
    if (options.settings.hasProducers) {
      this.producers = new Producers(
        PLACES.slice(0, 3),
        options.dice.fork(),
        () => options.queue.nowMs,
      )
    }
    this.afterThinking(() => this.#writeNext())
  }

  inFlightAt(engine: Engine): number {
    return this.#inFlight.get(engine) ?? 0
  }

  /** Reads all keys. Writes that were acknowledged from `untilMs` on may be missing. */
  async check(engine: Engine, where: string, untilMs = Number.POSITIVE_INFINITY): Promise<void> {
    await this.producers?.check(Calls.of(engine), where, untilMs)
    for (let shard = 0; shard < this.#options.settings.shards; shard++) {
      // The outcomes must be those from before the read.
      const writes = this.#writes.filter(write => write.shard === shard).map(one => ({ ...one }))
      const keys = writes.map(({ key }) => key)
      const values = await recordsOf(engine, shard).getMany(PARTITION, keys)
      for (const [i, { key, value, outcome, endMs }] of writes.entries()) {
        const found = values[i]
        if (found === undefined) {
          const isDue = outcome === 'acknowledged' && endMs < untilMs
          assert.ok(!isDue, `${where} lacks write ${key}, acknowledged at ${Math.round(endMs)} ms`)
        } else {
          assert.ok(outcome !== 'rejected', `${where} has write ${key}, which was rejected`)
          assert.ok(Buffer.compare(found, value) === 0, `${where} has another value for ${key}`)
        }
      }
    }
  }

  #writeNext(): void {
    const { dice, machines, settings } = this.#options
    const machine = dice.pick(machines())
    const engine = machine.open
    if (engine !== undefined && this.inFlightAt(engine) < IN_FLIGHT_MAX) {
      for (let i = 0; i < settings.burst; i++) {
        machine.host.later(0, () => void this.#write(machine, engine))
        if (this.producers) machine.host.later(0, () => void this.#append(machine, engine))
      }
    }
    this.afterThinking(() => this.#writeNext())
  }

  async #append({ host }: Machine, engine: Engine): Promise<void> {
    this.#inFlight.set(engine, this.inFlightAt(engine) + 1)
    await this.producers?.send(Calls.of(engine), () => !host.isDying).catch(this.#options.onDefect)
    this.#inFlight.set(engine, this.inFlightAt(engine) - 1)
  }

  async #write(machine: Machine, engine: Engine): Promise<void> {
    const { settings, dice, queue, trace, onDefect } = this.#options
    const shard = dice.below(settings[dice.chance(IDLE_SHARD_PERCENT) ? 'shards' : 'busyShards'])
    const from = dice.below(this.#noise.length - settings.valueBytesMax)
    const value = this.#noise.subarray(from, from + dice.whole(1, settings.valueBytesMax))
    const key = `${this.#writes.length}`.padStart(6, '0')
    const write: Write = { key, shard, value, outcome: 'unknown', endMs: 0 }
    this.#writes.push(write)
    this.#inFlight.set(engine, this.inFlightAt(engine) + 1)
    const error = await recordsOf(engine, shard)
      .put(PARTITION, key, value)
      .then(
        () => undefined,
        (thrown: Error) => thrown,
      )
    // A dying process tells nobody anything.
    if (machine.host.isDying) return
    trace(() => `write ${key} to shard ${shard} at node ${machine.id}: ${error?.message ?? 'done'}`)
    this.#inFlight.set(engine, this.inFlightAt(engine) - 1)
    write.endMs = queue.nowMs
    if (error === undefined) {
      write.outcome = 'acknowledged'
      this.acknowledged++
      this.acknowledgedBytes += value.length
      return
    }
    this.lastError = error.message
    const code = error instanceof MetastoreError ? error.code : ''
    if (REFUSALS.has(code)) write.outcome = 'rejected'
    else if (code !== 'INDETERMINATE') onDefect(error)
  }
}

function recordsOf(engine: Engine, shard: number): RecordStore {
  const place = { shard: engine.clusterShards[shard], tp: new Uint8Array(TP_BYTES) }
  return new RecordStore('k', () => place, [])
}
