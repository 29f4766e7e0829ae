/**
 * The calls of one attached thread to one shard that it cannot answer itself. There are two routes:
 *
 *  - While the shard's gate is open, a call goes through the thread's own ring to the worker, which
 *    answers with a sequence. The call is settled when that sequence is visible.
 *  - Otherwise it goes to the owner as bytes, which makes it as one of its own: it may wait for
 *    room there, be refused, or go on to the node that leads.
 *
 * Invariants
 *  1. Calls take effect as if in the order in which they were made. So the route changes only when
 *     no call is under way on the other one. A read that waits for the bucket is waited for
 *     briefly.
 *  2. A call that was returned, or whose rows were never proposed, goes to the owner before all
 *     later ones. Only calls that do not depend on it have passed it (workers/cold/call-order.ts).
 *     But a write that the worker has answered without rows fails, if a later one may be applied.
 *  3. A write is acknowledged only if its sequence became visible in the generation that gave it.
 *  4. A write whose caller has given it up (call-limits.ts) is not sent any more.
 */
import { ByteReader } from '../../codec/bytes.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { clock, type Timer } from '../../shared/clock.ts'
import {
  COMMITTED_STATE,
  getAnswer,
  PRIORITY_BITS,
  REQUEST,
  RESPONSE,
} from '../../shared/threads/messages.ts'
import type { ShardWords } from '../../shared/threads/shard-words.ts'
import { Queue } from '../base/queue.ts'
import type { ThreadCounts } from '../base/thread-counts.ts'
import { notConfirmed } from '../shard/not-leading.ts'
import { WriteTimer } from '../shard/write-timer.ts'
import { type ReadOrder, WritesUnderWay } from '../shard/writes-under-way.ts'
import type { SentLimits } from '../sharing/messages.ts'
import { indeterminate, settlesDoubt, unanswered } from '../threads/calls.ts'
import type { RingLink } from '../threads/ring-link.ts'
import type { AttachedRows } from './attached-rows.ts'
import type { LaneCall } from './lane-call.ts'
import { LaneRoom } from './lane-room.ts'
import type { OwnerLine } from './owner-line.ts'

/** How long a change of the route waits for reads. */
const READS_MS = 500

export interface LaneOptions {
  readonly shard: number
  readonly seat: number
  readonly words: ShardWords
  readonly rows: AttachedRows
  readonly link: RingLink
  readonly line: OwnerLine
  readonly counts: ThreadCounts
  /** Whether no other node can lead. */
  readonly isAlone: boolean
  readonly readOrder: ReadOrder
  /** Called when the first call was sent to the worker, and when the last such call has ended. */
  readonly onDirect: (lane: Lane, hasCalls: boolean) => void
}

export class Lane {
  readonly writes: WritesUnderWay
  readonly #options: LaneOptions
  readonly #room: LaneRoom
  readonly #timer: WriteTimer
  /** Calls that wait for the route to change. */
  readonly #waiting = new Queue<LaneCall>()
  #returned: LaneCall[] = []
  /** The worker's answers, which wait for their commit. */
  readonly #answered = new Queue<LaneCall>()
  /** The gate of the calls under way; 0: they are with the owner. */
  #route = 0
  #writesUnderWay = 0
  #readsUnderWay = 0
  /** Reads up to this number do not keep the route. */
  #slowReadsUpTo = 0
  #readsTimer: Timer | undefined
  #directCalls = 0
  #called = 0
  /** The number of the newest write that was applied, or may have been. */
  #newestDone = 0
  #end: MetastoreError | undefined

  constructor(options: LaneOptions) {
    this.#options = options
    this.writes = new WritesUnderWay(options.readOrder)
    this.#room = new LaneRoom(options.shard, options.seat, options.words)
    this.#timer = new WriteTimer(options.counts)
  }

  get isIdle(): boolean {
    return this.#room.isEmpty
  }

  get #isHeldUp(): boolean {
    return this.#waiting.length > 0 || this.#returned.length > 0
  }

  /** @throws OVERLOADED; why the store has ended. Else the call is settled later */
  add(call: LaneCall, isPatient: boolean): void {
    if (this.#end !== undefined) throw this.#end
    this.#room.take(call.bytes.length, isPatient)
    call.number = ++this.#called
    if (call.isWrite) this.writes.add(call, call.bytes)
    if (this.#isHeldUp || !this.#send(call)) this.#waiting.push(call)
  }

  // -------------------------------------------------------------- sending

  /** @returns false when it has to wait for the calls under way */
  #send(call: LaneCall): boolean {
    const { words, link, shard, counts, onDirect } = this.#options
    const gate = call.needsOwner ? 0 : words.gate
    if (gate !== this.#route && !this.#mayChangeRoute()) return false
    this.#route = gate
    call.gate = gate
    call.isSent = true
    if (call.isWrite) this.#writesUnderWay++
    else if (call.number > this.#slowReadsUpTo) this.#readsUnderWay++
    if (gate === 0) {
      void this.#forward(call)
      return true
    }
    if (this.#directCalls++ === 0) onDirect(this, true)
    if (call.isWrite) {
      counts.addWritesUnderWay(shard, 1)
      this.#timer.sent(call)
    }
    const priority = call.limits?.priority ?? 'read'
    const head = call.isWrite ? REQUEST.write : REQUEST.read | PRIORITY_BITS[priority]
    const out = link.begin(head, shard, call).varint(gate)
    if (!call.isWrite) out.varint(stateOf(call))
    out.raw(call.bytes)
    link.send(call)
    if (!call.isWrite) call.limits?.whenEnded(() => link.cancel(shard, call))
    return true
  }

  #mayChangeRoute(): boolean {
    if (this.#writesUnderWay > 0) return false
    if (this.#readsUnderWay > 0) {
      this.#readsTimer ??= clock.setTimeout(() => this.#passSlowReads(), READS_MS)
      return false
    }
    clock.clear(this.#readsTimer)
    this.#readsTimer = undefined
    return true
  }

  #passSlowReads(): void {
    this.#readsTimer = undefined
    this.#slowReadsUpTo = (this.#waiting.peek()?.number ?? this.#called + 1) - 1
    this.#readsUnderWay = 0
    this.#goOn()
  }

  /** Sends the calls that may be sent now. */
  #goOn(): void {
    if (this.#returned.length > 0) {
      if (this.#route !== 0 && !this.#mayChangeRoute()) return
      this.#route = 0
      for (const call of this.#returned.splice(0).sort((a, b) => a.number - b.number)) {
        const isTooLate = call.isUnchanged && call.number < this.#newestDone
        call.needsOwner = true
        if (isTooLate || call.isGivenUp) this.#settle(call, notConfirmed(this.#options.shard))
        else this.#send(call)
      }
    }
    for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
      if (next.isGivenUp) this.#settle(next, notConfirmed(this.#options.shard))
      else if (!this.#send(next)) return
      this.#waiting.shift()
    }
  }

  // -------------------------------------------------------------- through the owner

  async #forward(call: LaneCall): Promise<void> {
    const { line, shard } = this.#options
    const { isWrite, isRepeatable, snapshot, consistency } = call
    const [bytes, limits] = [new Uint8Array(call.bytes), sentLimits(call)]
    if (!isWrite) call.limits?.whenEnded(() => line.tell('cancelRead', shard, call.number))
    let outcome: unknown
    try {
      const answer = await (isWrite
        ? line.call('write', shard, bytes, isRepeatable, limits)
        : line.call('read', shard, bytes, snapshot, consistency, limits))
      outcome = call.decode(new ByteReader(answer, 'answer'))
    } catch (error) {
      outcome = error
    }
    this.#arrived(call)
    this.#settle(call, outcome)
    if (this.#isHeldUp) this.#goOn()
  }

  // -------------------------------------------------------------- through the worker

  /** Takes a response of the worker. Call look() after those of a turn. */
  onResponse(kind: number, call: LaneCall, reader: ByteReader): void {
    if (kind === RESPONSE.returned) {
      this.#return(call)
      return
    }
    call.sequence = reader.varint()
    call.generation = reader.varint()
    call.outcome = getAnswer(reader, call.decode)
    call.hasRows = kind === RESPONSE.proposal
    call.isUnchanged = call.isWrite && !call.hasRows
    if (call.hasRows) this.#timer.proposed(call)
    if (!call.isWrite && this.#isVisible(call)) this.#acknowledge(call)
    else if (call.hasRows || !call.isWrite || this.#options.isAlone) this.#answered.push(call)
    else void this.#confirm(call)
  }

  /** A read of committed rows need not wait behind the answers to writes. */
  #isVisible({ generation, sequence }: LaneCall): boolean {
    const { rows } = this.#options
    return rows.update() && generation === rows.facts.generation && sequence <= rows.visibleSequence
  }

  /** A write that changed nothing has no commit, which would fail at a deposed leader. */
  async #confirm(call: LaneCall): Promise<void> {
    const { line, shard } = this.#options
    // It rejects when the store has ended, and then the call is refused below.
    const isLeading = await line.call('confirmGate', shard, call.gate).catch(() => false)
    if (isLeading && this.#end === undefined) this.#answered.push(call)
    else this.#return(call)
    this.look()
  }

  /** Settles the answers whose fate is known by now. */
  look(): void {
    const { rows } = this.#options
    if (this.#answered.length > 0 && rows.update()) {
      const { generation, ended, abandonedUpTo } = rows.facts
      for (let call = this.#answered.peek(); call !== undefined; call = this.#answered.peek()) {
        const isPresent = call.generation === generation
        const past = call.generation === ended?.generation ? ended : undefined
        const visible = isPresent ? rows.visibleSequence : (past?.visible ?? -1)
        const isOpen = isPresent ? call.sequence > abandonedUpTo : call.generation > generation
        if (call.sequence > visible && isOpen) break
        this.#answered.shift()
        if (call.sequence <= visible) this.#acknowledge(call)
        else if (!call.hasRows || call.sequence > (past?.proposed ?? Infinity)) this.#return(call)
        else this.#doubt(call)
      }
    }
    if (this.#isHeldUp) this.#goOn()
  }

  #acknowledge(call: LaneCall): void {
    if (call.hasRows) this.#newestDone = Math.max(this.#newestDone, call.number)
    this.#arrived(call, true)
    this.#settle(call, call.outcome)
  }

  /** The write was proposed, and its leader is gone. */
  #doubt(call: LaneCall): void {
    this.#newestDone = Math.max(this.#newestDone, call.number)
    call.doubt = indeterminate(this.#options.rows.unavailable('this node does not lead any more'))
    if (call.isRepeatable) this.#return(call)
    else {
      this.#arrived(call)
      this.#settle(call, call.doubt)
    }
  }

  #return(call: LaneCall): void {
    this.#arrived(call)
    call.isSent = call.doubt !== undefined
    if (this.#end === undefined) this.#returned.push(call)
    else this.#settle(call, call.doubt ?? this.#end)
  }

  // -------------------------------------------------------------- the end of a call

  /** The call is not under way any more. */
  #arrived(call: LaneCall, isAcknowledged = false): void {
    const { counts, shard, onDirect } = this.#options
    if (call.isWrite) this.#writesUnderWay--
    else if (call.number > this.#slowReadsUpTo) this.#readsUnderWay--
    if (call.gate === 0) return
    if (call.isWrite) {
      counts.addWritesUnderWay(shard, -1)
      this.#timer.ended(call, !isAcknowledged)
    }
    if (--this.#directCalls === 0) onDirect(this, false)
  }

  /** Rejects when `outcome` is an error: with the doubt, if an earlier attempt may be applied. */
  #settle(call: LaneCall, outcome: unknown): void {
    if (call.isWrite) this.writes.remove(call)
    if (this.#end === undefined) this.#room.giveBack(call.bytes.length)
    if (!(outcome instanceof Error)) call.resolve(outcome)
    else if (
      outcome instanceof MetastoreError &&
      settlesDoubt(outcome) &&
      outcome.code !== 'CLOSED'
    ) {
      call.reject(outcome)
    } else call.reject(call.doubt ?? outcome)
  }

  /** Sends nothing more, and rejects the calls that are not under way. */
  stop(reason: MetastoreError): void {
    this.#end = reason
    clock.clear(this.#readsTimer)
    for (const call of this.#returned.splice(0)) this.#settle(call, reason)
    for (let call = this.#waiting.shift(); call !== undefined; call = this.#waiting.shift()) {
      this.#settle(call, reason)
    }
  }

  /** After stop() and a last look(): no commit will come. Link and line reject their own calls. */
  fail(reason: MetastoreError): void {
    for (let call = this.#answered.shift(); call !== undefined; call = this.#answered.shift()) {
      this.#settle(call, unanswered(call.hasRows, reason))
    }
  }
}

/** The state that a read asks the worker for (threads/messages.ts). */
function stateOf({ snapshot, mayPass }: LaneCall): number {
  if (snapshot !== undefined) return snapshot + 1
  return mayPass ? COMMITTED_STATE : 0
}

function sentLimits({ limits, number }: LaneCall): SentLimits | undefined {
  if (limits === undefined) return undefined
  const leftMs = Math.max(Math.min(1, limits.timeoutMs ?? 0), limits.dueMs - clock.monotonicMs())
  const timeoutMs = limits.dueMs === 0 ? undefined : Math.ceil(leftMs)
  return { timeoutMs, waits: limits.waits, priority: limits.priority, call: number }
}
