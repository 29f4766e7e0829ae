/**
 * A stale read on a node without a replica. It asks one member after the other, the leader first.
 * A member that is slow keeps its request while the next one is asked, and the first result counts.
 */
import { MetastoreError } from '../../codec/errors.ts'
import { clock, sleep } from '../../shared/clock.ts'
import { waitUntil } from '../base/waits.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import { NO_WRITES } from './forwarded-reads.ts'
import type { Members } from './members.ts'

/** The pause before the members that have failed are asked again. */
const LOOK_MS = 20

export class ReplicaRead {
  readonly #members: Members
  readonly #shard: number
  readonly #read: Uint8Array
  readonly #limits: CallLimits | undefined
  readonly #dueMs: number
  /** By member: gives up the request in flight. */
  readonly #inFlight = new Map<number, (reason: Error) => void>()
  #lastError: unknown
  #isOver = false

  constructor(members: Members, shard: number, read: Uint8Array, limits: CallLimits | undefined) {
    this.#members = members
    this.#shard = shard
    this.#read = read
    this.#limits = limits
    this.#dueMs = limits?.dueMs || clock.monotonicMs() + members.context.callTimeoutMs
  }

  async result(): Promise<Uint8Array> {
    try {
      return await new Promise((resolve, reject) => {
        this.#askInTurn(resolve, reject).catch(reject)
      })
    } finally {
      this.#isOver = true
      // ForwardedReads then tells the members to stop.
      for (const giveUp of this.#inFlight.values()) {
        giveUp(new MetastoreError('INDETERMINATE', 'the read has ended'))
      }
    }
  }

  async #askInTurn(
    resolve: (result: Uint8Array) => void,
    reject: (error: unknown) => void,
  ): Promise<void> {
    const members = this.#members
    const onError = (error: unknown): void => {
      this.#lastError = error
      if (!(error instanceof MetastoreError && error.retryable)) reject(error)
    }
    do {
      for (const member of this.#candidates()) {
        this.#limits?.expectGoing()
        const attempt = this.#ask(member).then(resolve, onError)
        await waitUntil(Math.min(this.#dueMs, clock.monotonicMs() + members.answerMs), attempt)
        if (this.#isOver) return
      }
      await sleep(LOOK_MS)
    } while (!this.#isOver && !members.isClosed && clock.monotonicMs() <= this.#dueMs)
    const message = `no member has served the read from its replica of shard ${this.#shard}`
    throw new MetastoreError('UNAVAILABLE', message, { cause: this.#lastError })
  }

  #candidates(): number[] {
    const { clients, lists, context } = this.#members
    const all = new Set([clients[this.#shard].leader, ...lists.members].map(({ nodeId }) => nodeId))
    return [...all].filter(id => id !== 0 && id !== context.nodeId && !this.#inFlight.has(id))
  }

  async #ask(member: number): Promise<Uint8Array> {
    const { clients, context } = this.#members
    const leftMs = Math.max(1, Math.ceil(this.#dueMs - clock.monotonicMs()))
    const request = (kind: number, payload: Uint8Array): Promise<Uint8Array> =>
      new Promise((resolve, reject) => {
        this.#inFlight.set(member, reject)
        context.transport.request(member, kind, payload, leftMs).then(resolve, reject)
      })
    try {
      return await clients[this.#shard].reads.send(
        member,
        NO_WRITES,
        this.#read,
        this.#limits,
        request,
      )
    } finally {
      this.#inFlight.delete(member)
    }
  }
}
