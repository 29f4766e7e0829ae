/** Requests about one shard that wait for an answer of another member. */

import { MetastoreError } from '../../codec/errors.ts'
import { clock, type Timer } from '../../shared/clock.ts'

/** How long a former leader may still answer at least: its answers are often on their way. */
const LAST_ANSWERS_MS = 100

interface Asked {
  readonly member: number
  readonly sentMs: number
  /** An operation may take long on a healthy member, so its age shows no silence. */
  readonly isOperation: boolean
  readonly reject: (error: Error) => void
}

export class AskedMembers {
  readonly #asked = new Set<Asked>()
  #givingUp: Timer | undefined

  /** When the oldest request was sent; undefined: none waits. */
  get sinceMs(): number | undefined {
    const [oldest] = this.#asked
    return oldest?.sentMs
  }

  /** Settles as `request` does, unless giveUpOnOthers() comes first. */
  wait<T>(member: number, request: Promise<T>, isOperation: boolean): Promise<T> {
    return new Promise((resolve, reject) => {
      const asked: Asked = { member, sentMs: clock.monotonicMs(), isOperation, reject }
      this.#asked.add(asked)
      request.finally(() => this.#asked.delete(asked)).then(resolve, reject)
    })
  }

  /**
   * Requests to all members but the new leader soon fail with INDETERMINATE.
   * @param patienceMs they are kept while their oldest read or write is younger than this
   */
  giveUpOnOthers(leader: number, patienceMs: number): void {
    clock.clear(this.#givingUp)
    if (this.#asked.size === 0) return
    const giveUp = (): void => {
      if (this.#givingUp !== timer) return
      const others = [...this.#asked].filter(({ member }) => member !== leader)
      const oldest = others.find(({ isOperation }) => !isOperation)
      if (oldest !== undefined && clock.monotonicMs() < oldest.sentMs + patienceMs) {
        this.giveUpOnOthers(leader, patienceMs)
        return
      }
      for (const asked of others) {
        const { member, reject } = asked
        this.#asked.delete(asked)
        const message = `node ${member} has not responded, and node ${leader} leads the shard now`
        reject(new MetastoreError('INDETERMINATE', message))
      }
    }
    // If this thread was held up, answers wait in the sockets: read those first.
    const timer = clock.setTimeout(() => clock.setImmediate(giveUp), LAST_ANSWERS_MS)
    this.#givingUp = timer
  }

  close(): void {
    clock.clear(this.#givingUp)
  }
}
