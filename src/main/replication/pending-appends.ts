/** Holds back the responses to appends, in order, until the disk has these and all earlier ones. */
import { Queue } from '../base/queue.ts'
import type { AppendWork } from '../raft/ready.ts'

export class PendingAppends<Group> {
  readonly #queue = new Queue<{ ticket: number; group: Group; work: AppendWork }>()
  readonly #respond: (group: Group, work: AppendWork) => void

  constructor(respond: (group: Group, work: AppendWork) => void) {
    this.#respond = respond
  }

  get length(): number {
    return this.#queue.length
  }

  /** @param ticket of the work's last record. Work without one waits for the writes before it */
  add(group: Group, work: AppendWork, ticket: number | undefined): void {
    if (ticket === undefined && this.#queue.length === 0) this.#respond(group, work)
    else this.#queue.push({ ticket: ticket ?? 0, group, work })
  }

  /** The disk has all records up to this ticket. */
  onDurable(ticket: number): void {
    for (let next = this.#queue.peek(); next !== undefined; next = this.#queue.peek()) {
      if (next.ticket > ticket) break
      this.#queue.shift()
      this.#respond(next.group, next.work)
    }
  }
}
