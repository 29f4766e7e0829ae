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
import type { ApiName, RequestOf, ResponseOf } from '../protocol/apis.ts'
import type { BrokerContext, Client, Request } from '../requests/context.ts'
import { errorAnswer } from '../requests/error-answers.ts'
import type { Answering, Interceptor } from '../requests/serve.ts'
import { ActiveFault } from './active-fault.ts'
import type { CallRunner } from './call-runner.ts'
import type { CheckedFault } from './fault-arguments.ts'
import { traitsOf } from './subjects.ts'
import type { Fault } from './types.ts'

/** The limit of faults that are not over yet. */
const FAULTS_MAX = 1000
const ERROR_MESSAGE = 'a fault of the test has refused this request'

interface Connection {
  close(): void
}

/** A request, with its broker, its handler and its connection. */
interface Turn {
  readonly broker: BrokerContext
  readonly request: Request
  readonly work: () => Answering
  readonly connection: Connection
}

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

  /** undefined while there are no faults: requests then go straight to their handlers. */
  interceptorOf(broker: BrokerContext, connection: Connection): Interceptor | undefined {
    if (this.#faults.size === 0 && this.#lines.size === 0) return undefined
    return (request, work) => this.#serve({ broker, request, work, connection })
  }

  /** Requests that are held are not carried out: their connections are closed. */
  close(): void {
    this.#isClosed = true
    for (const fault of this.#faults) fault.abandon()
    this.#faults.clear()
  }

  async #serve(turn: Turn): Answering {
    const { broker, request, work, connection } = turn
    const line = this.#lines.get(connection)
    if (line !== undefined) {
      return await new Promise(resolve => {
        line.push(isDropped => resolve(isDropped ? undefined : this.#serve(turn)))
      })
    }
    const traits = traitsOf(request, broker.topics)
    for (const fault of this.#faults) {
      const act = fault.fits(traits) ? this.#actionOf(fault, turn) : undefined
      if (act !== undefined) return await fault.meet(act)
    }
    return await work()
  }

  /** undefined: the fault has an error, and the answer to this request has no place for one. */
  #actionOf(fault: ActiveFault, turn: Turn): (() => Answering) | undefined {
    const { error: errorCode, after, drop } = fault.options
    if (drop === 'request') return () => this.#stop(turn, Promise.resolve(), true)
    if (drop === 'answer') return () => dropAnswer(turn)
    if (errorCode === undefined) return () => this.#stop(turn, fault.hold(), false)
    const failure = { errorCode, errorMessage: ERROR_MESSAGE }
    const answer = errorAnswer(turn.broker, turn.request, failure)
    if (answer === undefined) return undefined
    return () => this.#refuse(turn, answer, after)
  }

  async #refuse(turn: Turn, answer: ResponseOf<ApiName>, isAfterWork: boolean): Answering {
    const { broker, request, work, connection } = turn
    const produce = request.name === 'Produce' ? (request.content as RequestOf<'Produce'>) : null
    if (isAfterWork) await work()
    else if (produce !== null) noteRefused(broker, request.client, produce)
    if (produce?.acks !== 0) return answer
    // Like Kafka, tell a producer that wants no answer by closing its connection.
    connection.close()
    return undefined
  }

  /** Stops the connection's requests until `pause` ends, then carries them out or drops them. */
  async #stop({ work, connection }: Turn, pause: Promise<void>, mustDrop: boolean): Answering {
    const line: ((isDropped: boolean) => void)[] = []
    this.#lines.set(connection, line)
    await pause
    this.#lines.delete(connection)
    const isDropped = mustDrop || this.#isClosed
    if (isDropped) connection.close()
    const answering = isDropped ? undefined : work()
    for (const goOn of line) goOn(isDropped)
    return await answering
  }
}

/** The producers' later batches must not overtake these. */
function noteRefused({ logs }: BrokerContext, client: Client, request: RequestOf<'Produce'>): void {
  for (const { name, partitionData } of request.topicData) {
    for (const data of partitionData) logs.refused.note(client.principal, name, data)
  }
}

async function dropAnswer({ work, connection }: Turn): Answering {
  await work()
  connection.close()
  return undefined
}
