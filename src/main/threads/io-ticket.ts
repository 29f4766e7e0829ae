/** Lets the sender of an I/O task change its mind while the task waits for a place. */
import type { Priority } from '../../api.ts'
import type { IoTask } from '../../shared/bucket/io-tasks.ts'

/** A symbol passes every wrapper of the pool with its task, and is not cloned to the thread. */
const TICKET = Symbol('ticket')

export interface Ticket {
  /**
   * Set by the pool while the task waits. Moves the task to the end of that priority's queue.
   * Without a priority, the task is rejected with Withdrawn, and never runs.
   */
  rerank: ((priority: Priority | undefined) => void) | undefined
}

/** No MetastoreError: it tells nothing about the bucket. */
export class Withdrawn extends Error {
  constructor() {
    super('nobody waits for the task any more')
  }
}

export function withTicket<T extends IoTask>(task: T, ticket: Ticket): T {
  return { ...task, [TICKET]: ticket }
}

export function ticketOf(task: IoTask): Ticket | undefined {
  return (task as { [TICKET]?: Ticket })[TICKET]
}
