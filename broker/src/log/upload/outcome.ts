import { WAKING } from '../../base/waking.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'

/** The fate of up to WAKING_MAX batches. The first decision counts, and they hear it in a step. */
export class Outcome {
  batchCount = 0
  #isDecided = false
  #resolve!: () => void
  #reject!: (error: KafkaError) => void
  readonly promise: Promise<void> = new Promise((resolve, reject) => {
    this.#resolve = resolve
    this.#reject = reject
  })

  /** @returns a promise if the batches hear of it later, which resolves then */
  commit(): Promise<void> | undefined {
    return this.#decide(this.#resolve)
  }

  refuse(error: KafkaError): void {
    void this.#decide(() => this.#reject(error))
  }

  #decide(tell: () => void): Promise<void> | undefined {
    if (this.#isDecided) return undefined
    this.#isDecided = true
    const pause = WAKING.pass(this.batchCount)
    if (pause === undefined) tell()
    return pause?.then(tell)
  }
}

/** The refusal of a batch that is in no object and no row. Its producer sends it again. */
export function notWritten(cause: unknown): KafkaError {
  return new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, (cause as Error).message)
}
