/** Repeats the requests of transactions as Kafka's clients do. */
import { setTimeout as sleep } from 'node:timers/promises'
import { ERROR } from '../../src/protocol/errors.ts'
import { AGAIN_MS } from './topic-client.ts'

const PASSING: readonly number[] = [
  ...[ERROR.UNKNOWN_TOPIC_OR_PARTITION, ERROR.NOT_LEADER_OR_FOLLOWER, ERROR.REQUEST_TIMED_OUT],
  ...[ERROR.COORDINATOR_LOAD_IN_PROGRESS, ERROR.COORDINATOR_NOT_AVAILABLE, ERROR.NOT_COORDINATOR],
  ...[ERROR.NOT_ENOUGH_REPLICAS, ERROR.CONCURRENT_TRANSACTIONS, ERROR.KAFKA_STORAGE_ERROR],
]
const FINAL: readonly number[] = [
  ...[ERROR.INVALID_PRODUCER_EPOCH, ERROR.PRODUCER_FENCED, ERROR.INVALID_PRODUCER_ID_MAPPING],
  ...[ERROR.INVALID_TXN_STATE, ERROR.TRANSACTION_ABORTABLE],
  ...[ERROR.ILLEGAL_GENERATION, ERROR.UNKNOWN_MEMBER_ID],
]

/** The transaction is over for its producer: it has timed out, or the producer was replaced. */
export class Refusal extends Error {
  /** No earlier attempt can have had an effect. */
  readonly isFirst: boolean

  constructor(message: string, isFirst: boolean) {
    super(message)
    this.isFirst = isFirst
  }
}

/**
 * @param ask resolves with undefined if it gets no answer
 * @param alsoFinal further codes that are a Refusal
 * @throws Refusal; Error for a code that no fault can explain; the reason of the signal
 */
export async function insist<T extends { readonly errorCode: number }>(
  what: string,
  signal: AbortSignal,
  ask: () => Promise<T | undefined>,
  alsoFinal: readonly number[] = [],
): Promise<T> {
  for (let isFirst = true; ; isFirst = false) {
    const answer = await ask()
    if (answer?.errorCode === ERROR.NONE) return answer
    const code = answer?.errorCode ?? ERROR.REQUEST_TIMED_OUT
    const message = `${what} has got the error ${code}`
    if ([...FINAL, ...alsoFinal].includes(code)) throw new Refusal(message, isFirst)
    if (!PASSING.includes(code)) throw new Error(message)
    await sleep(AGAIN_MS)
    signal.throwIfAborted()
  }
}

/** @returns false: the work was refused */
export async function unlessRefused(work: Promise<unknown>): Promise<boolean> {
  try {
    await work
    return true
  } catch (error) {
    if (error instanceof Refusal) return false
    throw error
  }
}
