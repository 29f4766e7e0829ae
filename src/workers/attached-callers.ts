/**
 * The attached threads that call this worker, each through two rings of its own.
 *
 * Invariants
 *  1. The worker never waits for such a thread. Answers that find its ring full are kept, and none
 *     of its requests is taken meanwhile: so they are bounded.
 *  2. A thread is woken for every answer but a proposal's, for which main wakes it at the commit;
 *     and when it may wait for room in its ring.
 *  3. After remove() nothing is read from a seat's rings or written to them: main uses them again.
 */
import { ByteReader } from '../codec/bytes.ts'
import { Doorbell } from '../shared/threads/doorbell.ts'
import type { CallerMessage } from '../shared/threads/messages.ts'
import { RingConsumer, RingProducer } from '../shared/threads/ring.ts'
import { type ShardWords, StoreWords } from '../shared/threads/shard-words.ts'

/** Requests of one thread in a round: then the next thread has its turn. */
const RECORDS_PER_ROUND = 16

export type RequestHandler = (reader: ByteReader, caller: AttachedCaller) => void

export class AttachedCaller {
  readonly #requests: RingConsumer
  readonly #responses: RingProducer
  readonly #doorbell: Doorbell
  readonly #onRecord: (bytes: Uint8Array, start: number, end: number) => void
  /** Answers that found the ring full, in order. */
  readonly #kept: Uint8Array[] = []
  #hasPushed = false
  #mustWake = false
  isGone = false

  constructor({ requests, responses, doorbell }: CallerMessage, handle: RequestHandler) {
    this.#requests = new RingConsumer(requests)
    this.#responses = new RingProducer(responses)
    this.#doorbell = Doorbell.ofMain(doorbell)
    this.#onRecord = (bytes, start, end) => {
      handle(new ByteReader(bytes, 'request', start, end), this)
    }
  }

  get isIdle(): boolean {
    return this.#kept.length > 0 || this.#requests.isEmpty
  }

  /** @returns how many records it has taken */
  work(): number {
    const kept = this.#kept
    if (kept.length > 0) {
      while (kept.length > 0 && this.#responses.push(kept[0])) kept.shift()
      // The thread rings when it has made room; a ring for nothing would make both spin.
      if (this.#responses.hasUnpublished) this.#hasPushed = this.#mustWake = true
      if (kept.length > 0) return 0
    }
    const consumed = this.#requests.drain(this.#onRecord, RECORDS_PER_ROUND)
    if (consumed > 0 && this.#requests.takeMadeRoom()) this.#mustWake = true
    return consumed
  }

  /** @param record is copied @param wakes see invariant 2 */
  respond(record: Uint8Array, wakes: boolean): void {
    if (this.isGone) return
    const isPushed = this.#kept.length === 0 && this.#responses.push(record)
    if (!isPushed) this.#kept.push(record.slice())
    this.#hasPushed = true
    if (wakes || !isPushed) this.#mustWake = true
  }

  publish(): void {
    if (this.#hasPushed) this.#responses.publish()
    if (this.#mustWake) this.#doorbell.ring()
    this.#hasPushed = this.#mustWake = false
  }
}

export class AttachedCallers {
  readonly #handle: RequestHandler
  readonly #bySeat = new Map<number, AttachedCaller>()
  #all: readonly AttachedCaller[] = []
  #store: StoreWords | undefined
  readonly #words: ShardWords[] = []

  constructor(handle: RequestHandler) {
    this.#handle = handle
  }

  add(message: CallerMessage): void {
    this.#store ??= new StoreWords(message.words)
    this.#bySeat.set(message.seat, new AttachedCaller(message, this.#handle))
    this.#all = [...this.#bySeat.values()]
  }

  remove(seat: number): void {
    const caller = this.#bySeat.get(seat)
    if (caller !== undefined) caller.isGone = true
    this.#bySeat.delete(seat)
    this.#all = [...this.#bySeat.values()]
  }

  /** The shard's shared words. A thread must have been added: its message brings them. */
  wordsOf(shard: number): ShardWords {
    this.#words[shard] ??= (this.#store as StoreWords).of(shard)
    return this.#words[shard]
  }

  get isIdle(): boolean {
    for (const caller of this.#all) if (!caller.isIdle) return false
    return true
  }

  /** Runs some requests of each thread. @returns how many records there were */
  work(): number {
    let consumed = 0
    for (const caller of this.#all) consumed += caller.work()
    return consumed
  }

  publish(): void {
    for (const caller of this.#all) caller.publish()
  }
}
