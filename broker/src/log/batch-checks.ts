/**
 * Decides where the batches of a Produce request are checked: a large request goes to a thread
 * (check-pool.ts), any other is checked on the main thread. A thread only works ahead. All that is
 * decided about a batch is decided in its request's turn, by requests/produce.ts.
 *
 * Invariants
 *  1. A connection's requests get their turns in the order in which they came, whichever check ends
 *     first. A turn is a call and not a promise, so that no later request can slip in before it.
 *  2. A thread gets only batches that their client may write to a partition that this broker leads.
 *  3. A request's batches are in one task, because they share the limit on decoded bytes.
 *  4. A verdict counts only while its topic has the same configs. Else the batch is checked again.
 *  5. If a thread dies, each connection with a batch on it gets no further turn. All its requests
 *     fail, which closes it and leaves their frames to the garbage collector.
 */
import { isSharedArrayBuffer } from 'node:util/types'
import { clock, Queue } from 'waymark/internal'
import { LEASED_BYTES_MIN } from '../memory/buffer-pool.ts'
import type { Counts } from '../metrics/counts.ts'
import { checkBatch, type RecordBatch } from '../protocol/record-batch.ts'
import type { TopicConfigs } from '../topics/configs.ts'
import type { CheckPool } from './check-pool.ts'
import { batchOf, type RequestToCheck, type Verdict } from './check-task.ts'
import { limitsOf, RecordChecks } from './record-checks.ts'

/** The batches of a request that a thread may check, with the configs of their topics. */
export type Candidates = ReadonlyMap<Buffer, TopicConfigs>

export interface ProduceRequest<T> {
  /** undefined: the request has not come over a connection. */
  readonly connection: object | undefined
  /** The memory in which all its batches lie; undefined: it has none. */
  readonly frame: ArrayBufferLike | undefined
  /** Called only if a thread is ready for them. */
  candidates(): Candidates
  /** The request's turn. It must not throw. */
  append(checks: RequestChecks): Promise<T>
}

/** The checks of one request: the verdicts of a thread, or else made when they are asked for. */
export class RequestChecks {
  readonly #now = clock.wallMs()
  readonly #requestBytesMax: number
  readonly #inPlace: RecordChecks
  /** Only for a request that is large enough for a thread. */
  readonly #counts: Counts | undefined
  #verdicts: Map<Buffer, readonly [Verdict, TopicConfigs]> | undefined

  constructor(requestBytesMax: number, counts: Counts | undefined) {
    this.#requestBytesMax = requestBytesMax
    this.#inPlace = new RecordChecks(requestBytesMax, this.#now)
    this.#counts = counts
  }

  /** @returns the batch to store @throws KafkaError, as checkBatch() and RecordChecks.admit() */
  admit(bytes: Buffer, configs: TopicConfigs): RecordBatch {
    const found = this.#verdicts?.get(bytes)
    const batch = found?.[1] === configs ? batchOf(found[0], bytes) : this.#check(bytes, configs)
    // Other connections may have appended since the request came, and a log's times must not fall.
    if (configs.isLogAppendTime) {
      const now = clock.wallMs()
      if (now !== batch.maxTimestamp) batch.setAppendTime(now)
    }
    return batch
  }

  /** The request as a thread gets it. */
  toCheck(memory: ArrayBufferLike, candidates: Candidates): RequestToCheck {
    const batches = Array.from(
      candidates,
      ([{ byteOffset, length }, configs]) => [byteOffset, length, limitsOf(configs)] as const,
    )
    return { memory, batches, requestBytesMax: this.#requestBytesMax, now: this.#now }
  }

  keep(candidates: Candidates, verdicts: readonly Verdict[]): void {
    if (verdicts.length === 0) return
    this.#verdicts = new Map(
      Array.from(candidates, ([bytes, configs], i) => [bytes, [verdicts[i], configs]]),
    )
  }

  #check(bytes: Buffer, configs: TopicConfigs): RecordBatch {
    const begunAt = this.#counts === undefined ? 0 : clock.monotonicMs()
    try {
      return this.#inPlace.admit(checkBatch(bytes, configs.maxMessageBytes), configs)
    } finally {
      if (this.#counts !== undefined) this.#counts.checkMs.main += clock.monotonicMs() - begunAt
    }
  }
}

interface Turn {
  /** A thread has its batches. */
  isChecking: boolean
  take(): void
  fail(error: Error): void
}

/** The requests of a connection that wait for a thread, or behind one that does. */
class Line {
  failure: Error | undefined
  readonly turns = new Queue<Turn>()

  advance(): void {
    while (this.turns.peek()?.isChecking === false) this.turns.shift()?.take()
  }

  fail(error: Error): void {
    this.failure ??= error
    while (this.turns.length > 0) this.turns.shift()?.fail(error)
  }
}

export class BatchChecks {
  readonly #pool: Pick<CheckPool, 'isReady' | 'add' | 'close'>
  readonly #requestBytesMax: number
  readonly #counts: Counts
  /** By connection. A connection limits how many of its requests are unanswered. */
  readonly #lines = new WeakMap<object, Line>()

  constructor(
    pool: Pick<CheckPool, 'isReady' | 'add' | 'close'>,
    requestBytesMax: number,
    counts: Counts,
  ) {
    this.#pool = pool
    this.#requestBytesMax = requestBytesMax
    this.#counts = counts
  }

  /**
   * Calls the request's append() in its turn, which may be now.
   * @throws Error: a thread has died
   */
  inTurn<T>(request: ProduceRequest<T>): Promise<T> {
    const { connection, frame } = request
    const isLarge = frame !== undefined && frame.byteLength >= LEASED_BYTES_MIN
    const checks = new RequestChecks(this.#requestBytesMax, isLarge ? this.#counts : undefined)
    if (connection === undefined) return request.append(checks)
    const known = this.#lines.get(connection)
    if (known?.failure !== undefined) return Promise.reject(known.failure)
    const candidates =
      isSharedArrayBuffer(frame) && this.#pool.isReady() ? request.candidates() : undefined
    const isChecking = candidates !== undefined && candidates.size > 0
    if (!isChecking && !known?.turns.length) return request.append(checks)

    const line = known ?? new Line()
    this.#lines.set(connection, line)
    return new Promise((resolve, fail) => {
      const turn: Turn = { isChecking, take: () => resolve(request.append(checks)), fail }
      line.turns.push(turn)
      if (!isChecking) return
      this.#pool.add({
        request: checks.toCheck(frame as SharedArrayBuffer, candidates),
        onVerdicts(verdicts) {
          checks.keep(candidates, verdicts)
          turn.isChecking = false
          line.advance()
        },
        onFailure: error => line.fail(error),
      })
    })
  }

  /** Resolves when all requests have had their turns. Later ones are checked on the main thread. */
  close(): Promise<void> {
    return this.#pool.close()
  }
}
