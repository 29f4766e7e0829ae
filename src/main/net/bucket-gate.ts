/**
 * Keeps a new connection closed until the two nodes have compared their buckets (peer-buckets.ts).
 * Each end that is a member asks, and the other end looks into its own bucket.
 *
 * Invariants
 *  1. While the gate is closed, this node sends nothing else, drops the peer's Raft messages, and
 *     holds its requests, of which a connection takes a limited number.
 *  2. Both nodes learn the verdict 'other', and end the connection. No held request is served.
 */
import { MetastoreError } from '../../codec/errors.ts'
import {
  BUCKET_PROOF,
  decodeQuestion,
  decodeVerdict,
  encodeQuestion,
  encodeVerdict,
  type Question,
  type Verdict,
} from '../../codec/net/bucket-proof-format.ts'
import { backoffMs } from '../../shared/backoff.ts'
import type { IncomingRequest, NetContext } from './context.ts'
import type { Greeted } from './handshake.ts'
import type { PeerBucket, PeerBuckets } from './peer-buckets.ts'
import { notSent, type Requests } from './requests.ts'

/** Longer than an I/O thread tries one request to the bucket. */
const ANSWER_MS = 60_000
/** The pauses between comparisons that have failed. */
const RETRY_MS = { min: 1000, max: 30_000 }

/** The part of a connection that its gate uses. */
interface Gated {
  readonly requests: Requests
  end(reason: 'shutdown'): void
}

export interface GateEvents {
  onOpen?(): void
  /** The connection ends next. */
  onRefusal?(why: string): void
}

export class BucketGate {
  isOpen = false
  readonly #peer: number
  readonly #context: NetContext
  readonly #buckets: PeerBuckets
  readonly #connection: Gated
  readonly #events: GateEvents
  readonly #held: IncomingRequest[] = []
  /** Whether each side's bucket has passed, or need not be waited for. */
  readonly #hasPassed: { own: boolean; theirs: boolean }
  #theirs: PeerBucket | undefined
  #cancelWait: () => void = () => {}
  #cancelRetry: () => void = () => {}
  #isRefused = false
  #isEnded = false

  constructor(
    connection: Gated,
    { peer, isStateless }: Greeted,
    context: NetContext,
    buckets: PeerBuckets,
    events: GateEvents,
  ) {
    this.#connection = connection
    this.#peer = peer
    this.#context = context
    this.#buckets = buckets
    this.#events = events
    this.#hasPassed = { own: buckets.evidence.instance === undefined, theirs: isStateless }
  }

  start(): void {
    const { instance } = this.#buckets.evidence
    if (instance === undefined) return
    const { clock, limits } = this.#context
    // The peer has the verdict, and keeps its own gate closed for as long as it must.
    this.#cancelWait = clock.after(limits.bucketProofMs, () => this.#pass('own'))
    this.#proveUntilJudged(instance, 1)
  }

  #proveUntilJudged(instance: string, attempt: number): void {
    const retry = (): void => {
      if (this.#isEnded) return
      const { clock, random } = this.#context
      const pauseMs = backoffMs(attempt, RETRY_MS.min, RETRY_MS.max, random())
      this.#cancelRetry = clock.after(pauseMs, () => this.#proveUntilJudged(instance, attempt + 1))
    }
    this.#prove(instance).then(verdict => {
      if (verdict === 'same') this.#pass('own')
      else if (verdict === 'other') this.#refuse()
      else retry()
    }, retry)
  }

  async #prove(instance: string): Promise<Verdict> {
    const { evidence } = this.#buckets
    const known = await this.#ask({ about: 'claim', id: instance })
    if (known === 'same' || known === 'other') return known
    if (known === 'waived') this.#pass('own')
    return await evidence.withScratch(async id => {
      const found = await this.#ask({ about: 'scratch', id })
      if (found !== 'missing' || !evidence.keeps(id)) return found
      // A node whose bucket is not mounted is unhealthy, but still votes.
      if ((await evidence.instanceOf(this.#context.identity.nodeId)) !== instance) return found
      await this.#ask({ about: 'refusal', id }).catch(() => {})
      return 'other'
    })
  }

  async #ask(question: Question): Promise<Verdict> {
    if (this.#isEnded) throw notSent('the connection has ended')
    const { requests } = this.#connection
    return decodeVerdict(await requests.send(BUCKET_PROOF, encodeQuestion(question), ANSWER_MS))
  }

  /** @returns false for a request that is to be served now */
  takes(request: IncomingRequest): boolean {
    if (request.kind === BUCKET_PROOF) void this.#answer(request)
    else if (!this.isOpen) this.#held.push(request)
    else return false
    return true
  }

  async #answer({ payload, respond }: IncomingRequest): Promise<void> {
    let verdict: Verdict | undefined
    try {
      const question = decodeQuestion(payload)
      this.#theirs ??= this.#buckets.of(this.#peer, question.id)
      verdict = await this.#theirs.answer(question)
      respond(encodeVerdict(verdict))
    } catch (error) {
      respond(new MetastoreError('UNAVAILABLE', `the buckets were not compared: ${error}`))
    }
    if (this.#isEnded) return
    // Only now, because a refusal must not overtake the first answer.
    this.#theirs?.listeners.add(this.#onVerdict)
    if (verdict === 'other' || this.#theirs?.verdict !== 'other') this.#onVerdict()
  }

  readonly #onVerdict = (): void => {
    const verdict = this.#theirs?.verdict
    if (verdict === 'other') this.#refuse()
    else if (verdict === 'same' || verdict === 'waived') this.#pass('theirs')
  }

  #pass(side: 'own' | 'theirs'): void {
    this.#hasPassed[side] = true
    if (this.isOpen || this.#isEnded || !this.#hasPassed.own || !this.#hasPassed.theirs) return
    this.isOpen = true
    this.#cancelWait()
    this.#events.onOpen?.()
    for (const request of this.#held.splice(0)) this.#context.handlers.onRequest(request)
  }

  #refuse(): void {
    if (this.#isRefused) return
    this.#isRefused = true
    const { identity, incidents } = this.#context
    const nodes = `node ${this.#peer} and node ${identity.nodeId}`
    const why =
      `${nodes} use different copies of the bucket; give all nodes the same objectStore, and ` +
      'restart those that had another one'
    incidents.count('history', { peer: this.#peer, why })
    this.#events.onRefusal?.(why)
    for (const { respond } of this.#held.splice(0)) respond(notSent(why))
    this.#connection.end('shutdown')
  }

  /** The connection has ended. */
  close(): void {
    this.#isEnded = true
    this.#cancelWait()
    this.#cancelRetry()
    this.#theirs?.listeners.delete(this.#onVerdict)
  }
}
