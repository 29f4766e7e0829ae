/**
 * A caller that makes a script of calls at once, on one node: appends, truncations and reads of a
 * few partitions of one shard. Their rows are mostly in tables by then, so writes wait for the
 * bucket, and later calls wait or pass (src/workers/cold/call-order.ts). Each write must answer as
 * if all had taken effect in their order, without those that were refused; a read must see at least
 * the writes before it. After a write with an unknown fate the caller goes on with a new topic.
 */

import assert from 'node:assert/strict'
import type { TopicPartition } from '../../../src/api.ts'
import { MetastoreError } from '../../../src/codec/errors.ts'
import type { Metastore } from '../../../src/main/api/metastore.ts'
import { Router } from '../../../src/main/api/router.ts'
import { numberedUuid } from '../../support/model/universe.ts'
import { Callers } from '../core/callers.ts'
import { appendOf } from './appenders.ts'
import { type ClientsOptions, REFUSALS } from './clients.ts'
import { metastoreOf } from './persistent-calls.ts'
import type { Registrants } from './registrants.ts'

const THINK_MS = 400
/** A node that has died answers nothing. */
const PATIENCE_MS = 3000
const CALLS_MAX = 12
const PARTITIONS = 3
const EXTENT_OFFSETS = 10

interface Log {
  startOffset: number
  nextOffset: number
}

interface Step {
  readonly kind: 'append' | 'truncate' | 'read'
  readonly tp: TopicPartition
  /** Where an append begins, or a truncation ends. */
  readonly offset: number
  readonly objectId?: string
}

export class Scripts extends Callers {
  readonly #options: ClientsOptions & { readonly registrants: Registrants }
  readonly #router: Router
  #topics = 0
  /** By partition of the present topic. */
  #logs = new Map<number, Log>()
  /** Writes whose answers were compared. */
  checked = 0

  constructor(options: ClientsOptions & { readonly registrants: Registrants }) {
    super(options, THINK_MS)
    this.#options = options
    this.#router = new Router(options.settings.shards)
    this.#think()
  }

  #think(): void {
    const { queue, dice, nodes, trace, onDefect } = this.#options
    this.afterThinking(() => {
      const { open, host, id } = dice.pick(nodes)
      if (open === undefined) return this.#think()
      const steps = this.#draw()
      const { life } = host
      let isOver = false
      const end = (outcomes?: unknown[]): void => {
        if (isOver) return
        isOver = true
        const isTold = outcomes !== undefined && host.life === life && host.isUp && !host.isDying
        try {
          if (!isTold || !this.#check(steps, outcomes)) this.#newTopic()
        } catch (error) {
          onDefect(error)
        }
        queue.after(0, () => this.#think())
      }
      trace(() => `script at node ${id}: ${JSON.stringify(steps)}`)
      queue.after(PATIENCE_MS, end)
      host.run(() => {
        const store = metastoreOf(open)
        void Promise.all(steps.map(step => make(store, step).catch(error => error))).then(end)
      })
    })
  }

  #newTopic(): void {
    this.#topics++
    this.#logs = new Map()
  }

  #draw(): Step[] {
    const { dice, registrants } = this.#options
    const topicId = numberedUuid(11, 0, this.#topics)
    const partitions = Array.from({ length: 16 }, (_, partition) => ({ topicId, partition }))
    const { shard } = this.#router.route(partitions[0], '')
    const own = partitions.filter(tp => this.#router.route(tp, '').shard === shard)
    const ends = new Map([...this.#logs].map(([partition, log]) => [partition, log.nextOffset]))
    return Array.from({ length: dice.whole(2, CALLS_MAX) }, (): Step => {
      const tp = dice.pick(own.slice(0, PARTITIONS))
      const end = ends.get(tp.partition) ?? 0
      const objectId = dice.chance(30) ? registrants.take(shard) : undefined
      if (objectId !== undefined) {
        ends.set(tp.partition, end + EXTENT_OFFSETS)
        return { kind: 'append', tp, offset: end, objectId }
      }
      const offset = Math.max(0, end + dice.pick([-25, -11, -1, 0, 1]))
      return { kind: dice.chance(60) ? 'truncate' : 'read', tp, offset }
    })
  }

  /** @returns false when the state of the topic is not known any more */
  #check(steps: readonly Step[], outcomes: readonly unknown[]): boolean {
    const codes = outcomes.map(one => (one instanceof MetastoreError ? one.code : 'done'))
    this.#options.trace(() => `script: ${codes}`)
    if (codes.includes('INDETERMINATE')) return false
    for (const [i, { kind, tp, offset }] of steps.entries()) {
      if (outcomes[i] instanceof Error && codes[i] === 'done') throw outcomes[i]
      if (REFUSALS.has(codes[i])) continue
      const what = `call ${i} of ${JSON.stringify(steps)}, answered ${codes}`
      const log = this.#logs.get(tp.partition)
      const { startOffset = 0, nextOffset = 0 } = log ?? {}
      if (kind === 'read') {
        const found = outcomes[i] as Log
        assert.ok(
          !log || (found.startOffset >= startOffset && found.nextOffset >= nextOffset),
          what,
        )
        continue
      }
      this.checked++
      if (kind === 'append') {
        assert.equal(codes[i], offset === nextOffset ? 'done' : 'CONFLICT', what)
        const longer = { startOffset, nextOffset: offset + EXTENT_OFFSETS }
        if (codes[i] === 'done') this.#logs.set(tp.partition, longer)
      } else if (log === undefined) assert.equal(codes[i], 'MISSING_PARTITION', what)
      else {
        assert.equal(codes[i], offset <= nextOffset ? 'done' : 'OUT_OF_RANGE', what)
        if (codes[i] === 'done') log.startOffset = Math.max(startOffset, offset)
      }
    }
    return true
  }
}

function make(store: Metastore, { kind, tp, offset, objectId = '' }: Step): Promise<unknown> {
  if (kind === 'read') return store.getOffsets(tp)
  if (kind === 'truncate') return store.setStartOffset(tp, offset)
  const part = { tp, baseOffset: offset, lastOffset: offset + EXTENT_OFFSETS - 1, term: 1 }
  const { objects, terms } = appendOf({ objectId, parts: [part] })
  return store.addObjects({ objects, terms }, { onMisaligned: 'reject' })
}
