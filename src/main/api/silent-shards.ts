/** Tells which shards acknowledge no preregistrations, so that shared ids can leave them out. */
import { clock } from '../../shared/clock.ts'

/** Longer than an election. */
const PATIENCE_MS = 3000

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
  readonly #sendProbe: (shard: number) => Promise<unknown>

  /** @param sendProbe makes a small write through watch() */
  constructor(sendProbe: (shard: number) => Promise<unknown>) {
    this.#sendProbe = sendProbe
  }

  has(shard: number): boolean {
    const contact = this.#contactOf(shard)
    return isAwaited(contact) && clock.monotonicMs() - contact.sinceMs >= PATIENCE_MS
  }

  /** Notes the outcome of a write. */
  async watch<T>(shard: number, write: () => Promise<T>): Promise<T> {
    const contact = this.#contactOf(shard)
    if (!isAwaited(contact)) contact.sinceMs = clock.monotonicMs()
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
}

/** An old failure says nothing about the present. */
function isAwaited({ inFlight, failedAtMs }: Contact): boolean {
  if (inFlight > 0) return true
  return failedAtMs !== undefined && clock.monotonicMs() - failedAtMs < PATIENCE_MS
}
