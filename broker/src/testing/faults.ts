/**
 * Applies the faults of a test to the requests of clients.
 *
 * Invariants
 *  1. The requests of a connection begin in the order in which they came. While one is held, those
 *     behind it wait in a line; they meet faults when their turn comes.
 *  2. A request that is dropped takes its line with it.
 *  3. A request meets one fault at most: the oldest that fits.
 */
import { invalid } from '../base/checks.ts'
import { atOnce } from '../base/in-slices.ts'
import type { ApiName, RequestOf, ResponseOf } from '../protocol/apis.ts'
import { type Answering, type Request, refusing, type Step } from '../requests/request.ts'
import { ActiveFault, traitsOf } from './active-fault.ts'
import type { CallRunner } from './call-runner.ts'
import type { CheckedFault } from './fault-arguments.ts'
import type { Fault } from './types.ts'

/** The limit of faults that are not over yet. */
const FAULTS_MAX = 1000
const ERROR_MESSAGE = 'a fault of the test has rejected this request'

type Connection = Request['connection']
type Answer = ResponseOf<ApiName>
type Next = () => Answering

/** The brokers of a cluster share one. */
export class Faults {
  readonly #calls: CallRunner
  readonly #faults = new Set<ActiveFault>()
  /** A connection limits how many of its requests are unanswered, and so the length of its line. */
  readonly #lines = new Map<Connection, ((isDropped: boolean) => void)[]>()
  #isClosed = false

  constructor(calls: CallRunner) {
    this.#calls = calls
  }

  add(options: CheckedFault): Fault {
    if (this.#faults.size === FAULTS_MAX) {
      throw invalid(`a broker may have ${FAULTS_MAX} faults at a time; end some of them`)
    }
    const fault: ActiveFault = new ActiveFault(options, this.#calls, () => {
      this.#faults.delete(fault)
    })
    this.#faults.add(fault)
    return fault
  }

  /** The first step of serve.ts; undefined while there are no faults. */
  get step(): Step | undefined {
    if (this.#faults.size === 0 && this.#lines.size === 0) return undefined
    return (request, next) => this.#serve(request, next)
  }

  /** Requests that are held are not carried out: their connections are closed. */
  close(): void {
    this.#isClosed = true
    for (const fault of this.#faults) fault.abandon()
    this.#faults.clear()
  }

  async #serve(request: Request, next: Next): Answering {
    const line = this.#lines.get(request.connection)
    if (line !== undefined) {
      return await new Promise(resolve => {
        line.push(isDropped => resolve(isDropped ? undefined : this.#serve(request, next)))
      })
    }
    const traits = traitsOf(request)
    for (const fault of this.#faults) {
      const act = fault.fits(traits) ? this.#actionOf(fault, request, next) : undefined
      if (act !== undefined) return await fault.meet(act)
    }
    return await next()
  }

  /** undefined: the fault has an error, and the answer to this request has no place for one. */
  #actionOf(fault: ActiveFault, request: Request, next: Next): Next | undefined {
    const { error: errorCode, after, drop } = fault.options
    if (drop === 'request') return () => this.#stop(request, next, Promise.resolve(), true)
    if (drop === 'answer') return () => dropAnswer(request, next)
    if (errorCode === undefined) return () => this.#stop(request, next, fault.hold(), false)
    const failure = { errorCode, errorMessage: ERROR_MESSAGE }
    const answer = atOnce(refusing(request, failure))
    if (answer === undefined) return undefined
    return () => this.#refuse(request, next, answer, after)
  }

  async #refuse(request: Request, next: Next, answer: Answer, isAfterWork: boolean): Answering {
    const produce = request.name === 'Produce' ? (request.content as RequestOf<'Produce'>) : null
    if (isAfterWork) await next()
    else if (produce !== null) noteRefused(request, produce)
    if (produce?.acks !== 0) return answer
    // Like Kafka, tell a producer that wants no answer by closing its connection.
    request.connection.close()
    return undefined
  }

  /** Stops the connection's requests until `pause` ends, then carries them out or drops them. */
  async #stop(
    { connection }: Request,
    next: Next,
    pause: Promise<void>,
    mustDrop: boolean,
  ): Answering {
    const line: ((isDropped: boolean) => void)[] = []
    this.#lines.set(connection, line)
    await pause
    this.#lines.delete(connection)
    const isDropped = mustDrop || this.#isClosed
    if (isDropped) connection.close()
    const answering = isDropped ? undefined : next()
    for (const goOn of line) goOn(isDropped)
    return await answering
  }
}

/** The producers' later batches must not overtake these. */
function noteRefused({ broker, client }: Request, { topicData }: RequestOf<'Produce'>): void {
  for (const { name, partitionData } of topicData) {
    for (const data of partitionData) broker.logs.refused.note(client.principal, name, data)
  }
}

async function dropAnswer({ connection }: Request, next: Next): Answering {
  await next()
  connection.close()
  return undefined
}
