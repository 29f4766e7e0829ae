/** The writes to one shard that wait for its leader, in the order in which they were called. */
import { Queue } from '../base/queue.ts'
import { admitWaiting } from '../shard/overloaded.ts'
import { type ReadOrder, WritesUnderWay } from '../shard/writes-under-way.ts'
import { Call } from '../threads/calls.ts'

/** A write, from its call to its outcome, however often it is sent. */
export interface PendingWrite {
  /** Counts the writes to the shard that were called on this node. */
  readonly number: number
  /** The result of encodeWrite(). */
  readonly bytes: Uint8Array
  /** Whether it has a request id. Then the shard applies it once, even if it is sent twice. */
  readonly isRepeatable: boolean
  /** Takes the outcome of each attempt. */
  readonly call: Call
  /** Rejects the caller's promise. */
  readonly refuse: (error: Error) => void
  /** The caller's; undefined: the same as for all calls. */
  readonly timeoutMs: number | undefined
  /** When to stop looking for a leader; 0: not set yet, because it has not had to wait. */
  dueMs: number
  /** Why an earlier attempt may have been applied. */
  doubt: Error | undefined
}

export class WriteQueue {
  /** Tells which reads the waiting writes may change. */
  readonly writes: WritesUnderWay
  /** A write's own call keeps its changes for the shard or stream that it is sent to. */
  readonly #standIns = new Map<PendingWrite, Call>()
  readonly #shard: number
  /** Writes that a leader did not take. All of them were called before those in #waiting. */
  #returned: PendingWrite[] = []
  readonly #waiting = new Queue<PendingWrite>()
  #waitingBytes = 0

  constructor(shard: number, readOrder: ReadOrder) {
    this.writes = new WritesUnderWay(readOrder)
    this.#shard = shard
  }

  get next(): PendingWrite | undefined {
    return this.#returned.length > 0 ? this.#returned[0] : this.#waiting.peek()
  }

  /** @throws OVERLOADED when too many wait */
  push(write: PendingWrite): void {
    const isPatient = write.call.waitMs > 0
    admitWaiting(this.#shard, this.#waiting.length, this.#waitingBytes, isPatient)
    this.#waitingBytes += write.bytes.length
    this.#waiting.push(write)
    this.#count(write)
  }

  /** Puts back a write that was sent. Later writes may have come back before it. */
  putBack(write: PendingWrite): void {
    const before = this.#returned.findLastIndex(({ number }) => number < write.number)
    this.#returned.splice(before + 1, 0, write)
    this.#count(write)
  }

  /** Takes out the writes for which `isOver` returns true. */
  remove(isOver: (write: PendingWrite) => boolean): PendingWrite[] {
    const removed: PendingWrite[] = []
    // Each is looked at once: it may be over a moment later.
    const isRemoved = (write: PendingWrite): boolean => {
      if (!isOver(write)) return false
      removed.push(write)
      this.#discount(write)
      return true
    }
    this.#returned = this.#returned.filter(write => !isRemoved(write))
    this.#waiting.remove(write => {
      if (!isRemoved(write)) return false
      this.#waitingBytes -= write.bytes.length
      return true
    })
    return removed
  }

  /** Removes `next`. */
  shift(): void {
    if (this.next !== undefined) this.#discount(this.next)
    if (this.#returned.length > 0) this.#returned.shift()
    else this.#waitingBytes -= this.#waiting.shift()?.bytes.length ?? 0
  }

  #count(write: PendingWrite): void {
    const standIn = new Call(nothing, nothing, nothing, true)
    this.#standIns.set(write, standIn)
    this.writes.add(standIn, write.bytes)
  }

  #discount(write: PendingWrite): void {
    const standIn = this.#standIns.get(write)
    if (standIn !== undefined) this.writes.remove(standIn)
    this.#standIns.delete(write)
  }
}

function nothing(): void {}
