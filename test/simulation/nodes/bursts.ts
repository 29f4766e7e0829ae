/**
 * Callers that do not wait: each writes the numbers 1, 2, 3, ... to a key of its own at once, on
 * one node, reads it there between two writes, and at any node when all are answered.
 * Writes take effect in the order in which they were called, so in the end the key has no older
 * number than the last that was acknowledged, and none that was refused. A read between two writes
 * finds no older number than the last that was called before it and acknowledged, be it later.
 * Some writes wait while their shard is full, and some have little time.
 */

import assert from 'node:assert/strict'
import type { PlainWriteOptions } from '../../../src/api.ts'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { TP_BYTES } from '../../../src/codec/keys.ts'
import { RecordStore } from '../../../src/main/api/record-store.ts'
import { Callers } from '../core/callers.ts'
import { type ClientsOptions, REFUSALS } from './clients.ts'
import type { SimNode } from './sim-node.ts'

const THINK_MS = 600
const RETRY_MS = 50
/** Writes of a burst, and how long it goes on for, at most. */
const WRITES_MAX = 24
const BURST_MS = 30
/** After so many of 100 writes the key is read at once. */
const READS_PERCENT = 25
/** Of a write, by its number. */
const WRITE_OPTIONS: readonly (PlainWriteOptions | undefined)[] = [
  ...[undefined, undefined, { overload: 'wait' } as const],
  ...[{ timeoutMs: 100 }, { overload: 'wait', timeoutMs: 30 } as const],
]
const topicPartition = { topicId: '', partition: 0 }

/** A read between two writes. */
interface EarlyRead {
  /** The last number that was written before it. */
  readonly after: number
  readonly found: number
}

export class Bursts extends Callers {
  readonly #options: ClientsOptions
  #count = 0
  /** Bursts whose key was read. */
  checked = 0

  constructor(options: ClientsOptions) {
    super(options, THINK_MS)
    this.#options = options
    this.#think()
  }

  #think(): void {
    const { dice, nodes } = this.#options
    this.afterThinking(() => {
      const node = dice.pick(nodes)
      if (node.open !== undefined) this.#burst(node)
      this.#think()
    })
  }

  #burst(node: SimNode): void {
    const { dice, settings, queue, trace } = this.#options
    const shard = dice.below(settings.shards)
    const key = `burst ${++this.#count}`
    const { life } = node.host
    const outcomes: string[] = []
    const reads: EarlyRead[] = []
    const count = dice.whole(2, WRITES_MAX)
    let left = count
    trace(() => `${key}: ${count} writes to shard ${shard} at node ${node.id}`)
    const ended = (): void => {
      // What a node says that has died nobody hears.
      if (--left > 0 || node.host.life !== life) return
      trace(() => `${key}: ${outcomes.slice(1)}`)
      this.#checkEarly(key, reads, outcomes)
      queue.after(0, () => this.#check(shard, key, outcomes))
    }
    const written = (number: number, outcome: string): void => {
      outcomes[number] = outcome
      ended()
    }
    const read = (after: number, found: number | undefined): void => {
      trace(() => `${key} is ${found} after the call of ${after}`)
      if (found !== undefined) reads.push({ after, found })
      ended()
    }
    for (let number = 1, atMs = 0; number <= count; number++) {
      atMs += dice.chance(50) ? 0 : dice.between(0, (2 * BURST_MS) / WRITES_MAX)
      const isRead = dice.chance(READS_PERCENT)
      if (isRead) left++
      queue.after(atMs, () =>
        node.host.run(() => {
          this.#put(node, shard, key, number, written)
          if (isRead) this.#readEarly(node, shard, key, number, read)
        }),
      )
    }
  }

  #put(
    node: SimNode,
    shard: number,
    key: string,
    number: number,
    ended: (number: number, outcome: string) => void,
  ): void {
    const records = recordsOf(node, shard)
    if (records === undefined) {
      ended(number, 'CLOSED')
      return
    }
    const options = WRITE_OPTIONS[(this.#count + number) % WRITE_OPTIONS.length]
    records.put(topicPartition, key, Uint8Array.of(number), options).then(
      () => ended(number, 'done'),
      (error: unknown) => {
        if (error instanceof MetastoreError) ended(number, error.code)
        else this.#options.onDefect(error)
      },
    )
  }

  #readEarly(
    node: SimNode,
    shard: number,
    key: string,
    after: number,
    ended: (after: number, found: number | undefined) => void,
  ): void {
    const value = recordsOf(node, shard)?.get(topicPartition, key) ?? Promise.reject()
    value.then(
      value => ended(after, value?.[0] ?? 0),
      () => ended(after, undefined),
    )
  }

  #checkEarly(key: string, reads: readonly EarlyRead[], outcomes: readonly string[]): void {
    for (const { after, found } of reads) {
      const last = outcomes.lastIndexOf('done', after)
      if (found >= last) continue
      const message = `${key} was ${found} after the call of ${last}, which was acknowledged`
      this.#options.onDefect(new Error(`${message}: ${outcomes}`))
    }
  }

  /** Reads the key at any node, again and again until it is answered. */
  #check(shard: number, key: string, outcomes: readonly string[]): void {
    const { dice, nodes, queue, onDefect, trace } = this.#options
    const again = (): void => {
      queue.after(RETRY_MS, () => this.#check(shard, key, outcomes))
    }
    const node = dice.pick(nodes)
    const records = recordsOf(node, shard)
    if (records === undefined) {
      again()
      return
    }
    node.host.run(() => {
      records.get(topicPartition, key).then(
        value => {
          const found = value?.[0] ?? 0
          trace(() => `${key} is ${found}`)
          this.checked++
          try {
            const last = outcomes.lastIndexOf('done')
            assert.ok(found >= last, `${key} is ${found}; ${last} was acknowledged: ${outcomes}`)
            const isRefused = found > 0 && REFUSALS.has(outcomes[found])
            assert.ok(!isRefused, `${key} is ${found}, which was refused: ${outcomes}`)
          } catch (error) {
            onDefect(error)
          }
        },
        () => again(),
      )
    })
  }
}

function recordsOf(node: SimNode, shard: number): RecordStore | undefined {
  const stack = node.open
  if (stack === undefined) return undefined
  const place = { shard: stack.clusterShards[shard], tp: new Uint8Array(TP_BYTES) }
  return new RecordStore('burst', () => place, [])
}
