/** How a built-in store goes on past a key that it cannot delete, and tells which keys are left. */
import { MetastoreError } from '../../codec/errors.ts'
import type { CallOptions } from './object-store.ts'
import { isRetryable } from './retry.ts'

const DELETES_AT_ONCE = 8

export interface KeysLeft {
  readonly failed: ReadonlyMap<string, MetastoreError>
  readonly untried: readonly string[]
}

/** The rejection of a delete. It looks like the failure of one key; the other keys are gone. */
export class PartialDelete extends MetastoreError {
  /** Private, so that a log does not show a thousand keys. */
  readonly #left: KeysLeft

  constructor(left: KeysLeft) {
    const errors = [...left.failed.values()]
    const { code, message, details, cause } = errors.find(isRetryable) ?? errors[0]
    super(code, message, { details, cause })
    this.#left = left
  }

  get left(): KeysLeft {
    return this.#left
  }
}

/** One call of a store's delete(). */
export class DeleteCall {
  /** Each once. */
  readonly keys: readonly string[]
  readonly #options: CallOptions
  readonly #untried: Set<string>
  readonly #failed = new Map<string, MetastoreError>()
  /** Failures in a row that may pass. */
  #streak = 0

  constructor(keys: readonly string[], options: CallOptions) {
    this.#options = options
    this.#untried = new Set(keys)
    this.keys = [...this.#untried]
  }

  /** The service seems to be away or overloaded: it gets no more requests from this call. */
  get hasStopped(): boolean {
    return this.#streak >= DELETES_AT_ONCE
  }

  deleted(key: string): void {
    this.#untried.delete(key)
    this.#streak = 0
  }

  /** @throws the signal's reason, or an error that is not the store's */
  failed(key: string, error: unknown): void {
    this.#options.signal?.throwIfAborted()
    if (!(error instanceof MetastoreError)) throw error
    this.#untried.delete(key)
    this.#failed.set(key, error)
    this.#streak = isRetryable(error) ? this.#streak + 1 : 0
  }

  /** Sends a request for each key, a few at a time. */
  async each(
    keys: readonly string[],
    deleteOne: (key: string) => Promise<unknown>,
    atOnce: number = DELETES_AT_ONCE,
  ): Promise<void> {
    const attempt = (key: string): Promise<void> =>
      deleteOne(key).then(
        () => this.deleted(key),
        error => this.failed(key, error),
      )
    for (let at = 0; at < keys.length && !this.hasStopped; at += atOnce) {
      await Promise.all(keys.slice(at, at + atOnce).map(attempt))
      if (this.#streak === 0) this.#options.onProgress?.()
    }
  }

  /** @throws PartialDelete unless all keys are gone */
  end(): void {
    if (this.#failed.size === 0) return
    throw new PartialDelete({ failed: this.#failed, untried: [...this.#untried] })
  }
}
