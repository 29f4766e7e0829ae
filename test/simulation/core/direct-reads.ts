/** Tells from a node's messages the followers' reads that it confirms without a round. */
import type { Message } from '../../../src/main/raft/message.ts'

export class DirectReads {
  /** By group: the requests that have arrived since its last heartbeat. */
  readonly #requests = new Map<number, Set<string>>()

  received(group: number, { type, from, context }: Message): void {
    if (type !== 'readIndex') return
    this.#requests.set(group, (this.#requests.get(group) ?? new Set()).add(`${from} ${context}`))
  }

  /** @returns whether the message confirms such a read */
  sent(group: number, { type, to, context }: Message): boolean {
    if (type === 'heartbeat') this.#requests.delete(group)
    if (type !== 'readIndexResponse') return false
    return this.#requests.get(group)?.delete(`${to} ${context}`) === true
  }
}
