/** Limits how many tasks run at a time, by the rules of the I/O pool (threads/io-places.ts). */
import type { Priority } from '../../api.ts'
import { byPriority, PRIORITIES } from '../../shared/priority.ts'
import { Queue } from '../base/queue.ts'
import { hasPlace, type TakenPlaces } from '../threads/io-places.ts'

interface Waiting {
  readonly places: number
  begin(): void
}

export class PrioritySlots {
  readonly #share: number
  readonly #taken: TakenPlaces = byPriority(() => 0)
  readonly #waiting = byPriority(() => new Queue<Waiting>())

  /** @param share as for hasPlace() */
  constructor(share: number) {
    this.#share = share
  }

  async run<T>(priority: Priority, work: () => Promise<T>, places = 1): Promise<T> {
    // A task waits only while its priority has no place, so a new one overtakes none of its own.
    if (hasPlace(priority, this.#taken, this.#share)) this.#taken[priority] += places
    else await new Promise<void>(begin => this.#waiting[priority].push({ places, begin }))
    try {
      return await work()
    } finally {
      this.#taken[priority] -= places
      this.#startWaiting()
    }
  }

  #startWaiting(): void {
    for (const priority of PRIORITIES) {
      const waiting = this.#waiting[priority]
      while (waiting.length > 0 && hasPlace(priority, this.#taken, this.#share)) {
        const { places, begin } = waiting.shift() as Waiting
        this.#taken[priority] += places
        begin()
      }
    }
  }
}
