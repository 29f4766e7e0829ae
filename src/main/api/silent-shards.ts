/** Tells which shards acknowledge no preregistrations, so that shared ids can leave them out. */
import { clock } from '../../shared/clock.ts'

interface Contact {
  inFlight: number
  /** Since when writes have been sent without any acknowledgement. */
  sinceMs: number
  /** Set while the last outcome is a failure. */
  failedAtMs?: number | undefined
  probe?: Promise<unknown> | undefined
}

export class SilentShards {
  readonly #contacts: Contact[] = []
  readonly #patienceMs: number
  readonly #sendProbe: (shard: number) => Promise<unknown>

  /** @param sendProbe makes a small write through watch() */
  constructor(patienceMs: number, sendProbe: (shard: number) => Promise<unknown>) {
    this.#patienceMs = patienceMs
    this.#sendProbe = sendProbe
  }

  has(shard: number): boolean {
    const contact = this.#contactOf(shard)
    return this.#isAwaited(contact) && clock.monotonicMs() - contact.sinceMs >= this.#patienceMs
  }

  /** Notes the outcome of a write. */
  async watch<T>(shard: number, write: () => Promise<T>): Promise<T> {
    const contact = this.#contactOf(shard)
    if (!this.#isAwaited(contact)) contact.sinceMs = clock.monotonicMs()
    contact.inFlight++
    try {
      const result = await write()
      contact.sinceMs = clock.monotonicMs()
      contact.failedAtMs = undefined
      return result
    } catch (error) {
      contact.failedAtMs = clock.monotonicMs()
      throw error
    } finally {
      contact.inFlight--
    }
  }

  /** A shard has at most one probe in flight. The caller may ignore the result. */
  probe(shard: number): Promise<unknown> {
    const contact = this.#contactOf(shard)
    if (contact.probe !== undefined) return contact.probe
    const onEnd = (): void => {
      contact.probe = undefined
    }
    contact.probe = this.#sendProbe(shard)
    contact.probe.then(onEnd, onEnd)
    return contact.probe
  }

  /** Probes the shards whose last write has failed. @throws the error of one that still fails */
  async expectRecovered(shards: Iterable<number>): Promise<void> {
    const failed = [...shards].filter(shard => this.#contactOf(shard).failedAtMs !== undefined)
    await Promise.all(failed.map(shard => this.probe(shard)))
  }

  #contactOf(shard: number): Contact {
    this.#contacts[shard] ??= { inFlight: 0, sinceMs: 0 }
    return this.#contacts[shard]
  }

  /** An old failure says nothing about the present. */
  #isAwaited({ inFlight, failedAtMs }: Contact): boolean {
    if (inFlight > 0) return true
    return failedAtMs !== undefined && clock.monotonicMs() - failedAtMs < this.#patienceMs
  }
}
