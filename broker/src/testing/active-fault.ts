/** One fault: which requests it meets, how long it holds them, and the waits of its handle. */
import { clock, type Timer } from 'waymark/internal'
import { invalid } from '../base/checks.ts'
import type { ApiName } from '../protocol/apis.ts'
import { NO_UUID } from '../protocol/schema.ts'
import type { Api } from '../requests/api.ts'
import type { Request } from '../requests/request.ts'
import { API_TABLE } from '../requests/table.ts'
import { type CallRunner, type Lack, WAIT_MS } from './call-runner.ts'
import type { CheckedFault } from './fault-arguments.ts'
import type { Fault } from './types.ts'

/** Kinds of requests that a fault remembers to have let pass, and the length of each text. */
const PASSED_MAX = 5
const PASSED_LENGTH_MAX = 200

export class ActiveFault implements Fault {
  readonly options: CheckedFault
  readonly #calls: CallRunner
  readonly #onOver: () => void
  #count = 0
  /** Requests that were met, and are held or worked on. */
  #underWay = 0
  #givenUp = 0
  #isEnded = false
  /** `until` has settled, or the fault has ended. */
  #isOpen = false
  /** Each lets a held request go on. */
  readonly #releases = new Set<() => void>()
  /** Requests of the fault's API that did not fit: a wait that fails shows them. */
  readonly #passed = new Set<string>()

  /** @param onOver called when the fault will meet no further request, and holds none */
  constructor(options: CheckedFault, calls: CallRunner, onOver: () => void) {
    this.options = options
    this.#calls = calls
    this.#onOver = onOver
    const open = (): void => this.#open()
    // A rejection is the business of whoever made the promise. It only must not hold for ever.
    options.until?.then(open, open)
  }

  get count(): number {
    return this.#count
  }

  get reached(): Promise<void> {
    return this.#waitFor(() => this.#lackOf(1))
  }

  get done(): Promise<void> {
    const { times } = this.options
    return this.#waitFor(() => {
      if (this.#givenUp > 0) return `${this.#givenUp} held requests were not carried out`
      if (times === Infinity && !this.#isEnded) return 'the fault has not been ended'
      const lack = times === Infinity ? undefined : this.#lackOf(times)
      if (lack !== undefined || this.#underWay === 0) return lack
      const state = this.#releases.size > 0 ? 'held' : 'worked on'
      return `${this.#underWay} of the fault's requests are still ${state}`
    })
  }

  readonly end = (): void => {
    this.#isEnded = true
    this.#open()
    this.#onOver()
  };

  [Symbol.dispose](): void {
    this.end()
  }

  #waitFor(look: () => Lack): Promise<void> {
    const { timeoutMs, delayMs = 0, times } = this.options
    const delaysMs = delayMs * (times === Infinity ? 1 : times)
    return this.#calls.waitFor(look, timeoutMs ?? WAIT_MS + delaysMs)
  }

  /** @throws MetastoreError INVALID_REQUEST when the fault has ended with fewer requests */
  #lackOf(count: number): Lack {
    if (this.#count >= count) return undefined
    const passed =
      this.#passed.size === 0 ? '' : `; it has let pass ${[...this.#passed].join('; ')}`
    const met = `${this.#count} of ${count} requests${passed}`
    if (this.#isEnded) throw invalid(`the fault was ended after ${met}`)
    return `the fault has met ${met}`
  }

  // ---------------------------------------------------------------- for Faults

  fits({ api, clientId, topics, groups }: Traits): boolean {
    const { options } = this
    if (this.#count === options.times || (options.api ?? api) !== api) return false
    const fits =
      (options.clientId ?? clientId) === clientId &&
      (options.topic === undefined || topics.includes(options.topic)) &&
      (options.group === undefined || groups.includes(options.group))
    if (!fits && this.#passed.size < PASSED_MAX) {
      const subjects = [...groups, ...topics].join(', ')
      const request = `${api} of the client "${clientId}"${subjects && ` for ${subjects}`}`
      this.#passed.add(request.slice(0, PASSED_LENGTH_MAX))
    }
    return fits
  }

  /** Counts a request, which is under way until `act` is through with it. */
  async meet<T>(act: () => Promise<T>): Promise<T> {
    this.#count++
    this.#underWay++
    try {
      return await act()
    } finally {
      if (--this.#underWay === 0 && this.#count === this.options.times) this.#onOver()
    }
  }

  /** Resolves when a held request may go on. */
  hold(): Promise<void> {
    if (this.#isOpen) return Promise.resolve()
    return new Promise(resolve => {
      const release = (): void => {
        clock.clear(timer)
        this.#releases.delete(release)
        resolve()
      }
      const { delayMs } = this.options
      const timer: Timer | undefined =
        delayMs === undefined ? undefined : clock.setTimeout(release, delayMs)
      this.#releases.add(release)
    })
  }

  /** The broker closes. It gives up the requests that are held. */
  abandon(): void {
    this.#givenUp = this.#releases.size
    this.#open()
  }

  #open(): void {
    this.#isOpen = true
    for (const release of this.#releases) release()
  }
}

/** The properties by which faults tell requests apart. */
interface Traits {
  readonly api: ApiName
  readonly clientId: string
  readonly topics: readonly string[]
  readonly groups: readonly string[]
}

export function traitsOf({ name: api, content, client, broker }: Request): Traits {
  const { subjects } = API_TABLE[api] as Api<ApiName>
  const topics = (subjects.topic?.(content) ?? []).map(({ name, topic, topicId = NO_UUID }) =>
    topicId === NO_UUID ? (name ?? topic ?? '') : (broker.topics.byId(topicId)?.name ?? topicId),
  )
  // A field that the request's version lacks is empty.
  const groups = (subjects.group?.(content) ?? []).filter(group => group !== '')
  return { api, clientId: client.clientId, topics, groups }
}
