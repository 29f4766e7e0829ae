/** At most one timer for each member of a group, at whose end the member is removed. */
import type { Walk } from '../../base/in-slices.ts'
import type { GroupEnvironment } from '../members.ts'
import type { Line } from './line.ts'

export class MemberTimers {
  readonly #env: Pick<GroupEnvironment, 'after'>
  readonly #line: Line
  readonly #remove: (memberId: string) => void
  /** By member id: the function that stops its timer. */
  readonly #stops = new Map<string, () => void>()

  /** @param line a removal waits in it, behind the heartbeats that came in time */
  constructor(
    env: Pick<GroupEnvironment, 'after'>,
    line: Line,
    remove: (memberId: string) => void,
  ) {
    this.#env = env
    this.#line = line
    this.#remove = remove
  }

  start(memberId: string, ms: number): void {
    this.stop(memberId)
    const stop = this.#env.after(ms, () => void this.#line.run(this.#end(memberId, stop)))
    this.#stops.set(memberId, stop)
  }

  stop(memberId: string): void {
    this.#stops.get(memberId)?.()
    this.#stops.delete(memberId)
  }

  stopAll(): void {
    for (const memberId of this.#stops.keys()) this.stop(memberId)
  }

  *#end(memberId: string, stop: () => void): Walk {
    if (this.#stops.get(memberId) === stop) this.#remove(memberId)
    yield
  }
}
