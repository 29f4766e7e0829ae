/**
 * Callers that count together: each reads a number, and writes the next one if the record still has
 * the number that it has read. So in the end the record is the number of writes that were
 * acknowledged: none was lost, and none was applied twice.
 */

import assert from 'node:assert/strict'
import { toHex } from '../../../src/codec/bytes.ts'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { Router } from '../../../src/main/api/router.ts'
import { numberedUuid } from '../../support/model/universe.ts'
import { Callers } from '../core/callers.ts'
import type { ClientsOptions } from './clients.ts'
import { PersistentCalls } from './persistent-calls.ts'

const COUNTERS = 2
const THINK_MS = 300
const TP = { topicId: numberedUuid(7, 0, 0), partition: 0 }
const KIND = 'count'
const KEY = 'n'

export class Counters extends Callers {
  readonly #options: ClientsOptions
  readonly #calls: PersistentCalls
  readonly #shard: number
  /** The key of the record's row, in hexadecimal. */
  readonly #rowKey: string
  #asked = 0
  counted = 0

  constructor(options: ClientsOptions) {
    super(options, THINK_MS)
    this.#options = options
    this.#calls = new PersistentCalls(options)
    const { shard, tp } = new Router(options.settings.shards).route(TP, '')
    this.#shard = shard
    this.#rowKey = toHex(new KeyBuilder().record(tp, Buffer.from(KIND), Buffer.from(KEY)))
    for (let i = 0; i < COUNTERS; i++) this.#think()
  }

  get underWay(): string[] {
    return this.#calls.underWay
  }

  /** @param values of a replica, with all calls answered (contents.ts) */
  check(shard: number, values: ReadonlyMap<string, string>): void {
    if (shard !== this.#shard) return
    const value = Buffer.from(values.get(this.#rowKey) ?? '', 'hex')
    // The first byte is the row's version.
    const found = Number(value.subarray(1).toString())
    assert.equal(found, this.counted, 'the record that is counted in')
  }

  #think(): void {
    this.afterThinking(() => this.#count())
  }

  #count(): void {
    const number = ++this.#asked
    const read = `counter ${number} reads`
    this.#calls.call(
      read,
      store => store.records(KIND).get(TP, KEY),
      value => {
        // A read by tables that were collected meanwhile.
        if (value instanceof MetastoreError) this.#think()
        else this.#write(number, value ?? null)
      },
    )
  }

  #write(number: number, value: Uint8Array | null): void {
    const next = value === null ? 1 : Number(Buffer.from(value).toString()) + 1
    const options = { requestId: numberedUuid(8, 0, number), expect: [{ key: KEY, value }] }
    const operations = [{ type: 'put' as const, key: KEY, value: Buffer.from(`${next}`) }]
    this.#calls.call(
      `counter ${number} writes ${next}`,
      store => store.records(KIND).batch(TP, operations, options),
      outcome => {
        if (outcome === undefined) this.counted++
        else if (outcome.code !== 'CONFLICT') this.#options.onDefect(outcome)
        this.#think()
      },
    )
  }
}
