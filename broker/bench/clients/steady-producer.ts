/** An idempotent producer of one partition, which follows the leader and notes its longest pause. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Answers } from '../../../bench/harness/answers.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../../test/batches.ts'
import { leadersOf, WireClient } from '../../test/support/wire-client.ts'
import { check, produceBatch, withSequence } from '../../test/support/wire-records.ts'
import { LOAD_MS_MAX } from './load.ts'

/** Between an answer and the next message. */
const GAP_MS = 10
/** The default of retry.backoff.ms, in Java's client and in librdkafka. */
export const BACKOFF_MS = 100
const NOT_ENOUGH_REPLICAS = [19, 20]
export const RETRIED: readonly number[] = [
  ...[ERROR.NOT_LEADER_OR_FOLLOWER, ERROR.REQUEST_TIMED_OUT, ERROR.KAFKA_STORAGE_ERROR],
  ...[ERROR.LEADER_NOT_AVAILABLE, ERROR.UNKNOWN_TOPIC_OR_PARTITION, ...NOT_ENOUGH_REPLICAS],
]

export interface Target {
  /** A broker that stays, and is asked for the leader. */
  readonly address: string
  readonly topic: string
  readonly partition: number
  readonly producerId: number
}

export class SteadyProducer {
  /** Messages that were acknowledged. */
  sent = 0
  /** The longest time between two acknowledgements. */
  pauseMs = 0
  readonly #target: Target
  readonly #answers: Answers
  #leader: WireClient | undefined

  /** @param answers gets each message's offset, which must be its sequence */
  constructor(target: Target, answers: Answers) {
    this.#target = target
    this.#answers = answers
  }

  /** Sends one message after the other. @throws Error for an answer that clients do not retry */
  async sendUntil(isDone: () => boolean): Promise<void> {
    let answeredAt = performance.now()
    const deadline = answeredAt + LOAD_MS_MAX
    while (!isDone()) {
      while (!(await this.#send())) {
        if (performance.now() > deadline) throw new Error('no broker takes the next message')
        this.close()
        await sleep(BACKOFF_MS)
      }
      const now = performance.now()
      this.pauseMs = Math.max(this.pauseMs, now - answeredAt)
      answeredAt = now
      await sleep(GAP_MS)
    }
  }

  close(): void {
    this.#leader?.close()
    this.#leader = undefined
  }

  /** @returns false: the message must be sent again */
  async #send(): Promise<boolean> {
    const { address, topic, partition, producerId } = this.#target
    if (this.#leader === undefined) {
      const leader = (await leadersOf(address, topic))[partition]
      if (leader === undefined) return false
      // Metadata may name a broker that has gone.
      this.#leader = await WireClient.connect(leader).catch(() => undefined)
      if (this.#leader === undefined) return false
    }
    const batch = withSequence(batchBytes({ timestamps: [Date.now()] }), producerId, this.sent)
    // The connection ends with its broker.
    const answer = await produceBatch(this.#leader, topic, partition, batch).catch(() => undefined)
    if (answer === undefined || RETRIED.includes(answer.errorCode)) return false
    check(answer.errorCode)
    this.#answers.expect(answer.baseOffset, this.sent++)
    return true
  }
}
