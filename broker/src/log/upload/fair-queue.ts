/**
 * Batches wait here for the bucket, before they have offsets, so that one sender's can still pass
 * another's. Senders get equal bytes (weighted fair queueing). For a batch, a wait here is the same
 * as a delay on the network.
 *
 * Invariants
 *  1. The entries of a sender go in the order in which they came.
 *  2. An entry that has waited goes at the beginning of a turn of the event loop, as a request
 *     does. So it cannot slip between batches that resume in their partition.
 *  3. Virtual time rises with each entry that goes, so nobody starves.
 *  4. The memory for requests bounds the entries.
 *  5. When a sender's first entry expires, all its entries that can expire do so with it. None of
 *     them may overtake the first, which its sender will bring again.
 */
import { clock, Queue, type Timer } from 'waymark/internal'

/** A sender waits while so many of its bytes are in their partitions without offsets. */
const UNASSIGNED_BYTES_MAX = 2 * 1024 * 1024
const ENTRIES_A_TURN = 512
const SWEEP_MS = 500

export interface Entry<T> {
  readonly sizeBytes: number
  /** false: it waits, unless it is small. */
  hasRoom(): boolean
  /**
   * It must not throw, but may reject.
   * @param onAssigned to call when the bytes count where hasRoom() sees them
   */
  go(onAssigned: () => void): Promise<T>
  /** By clock.monotonicMs(). From then on it is refused instead of waiting. Default: never. */
  readonly expiresAt?: number | undefined
  /** Is called in place of go(). @returns the error of its outcome */
  expire?(): unknown
}

class Sender {
  readonly entries = new Queue<Entry<unknown>>()
  /** The virtual time at which its first entry is due, or its last one was. */
  dueAt = 0
  unassignedBytes = 0
  /** The bytes that have passed the queue without room, and have no outcome yet. */
  passingBytes = 0
}

export class FairQueue {
  /** The limit of the small entries that go without room. */
  passingBytesMax: number
  readonly #senders = new WeakMap<object, Sender>()
  /** The senders that have entries, by `dueAt`. */
  readonly #waiting: Sender[] = []
  #now = 0
  #passingBytes = 0
  #isDue = false
  #isClosed = false
  #sweep: Timer | undefined

  constructor(passingBytesMax: number) {
    this.passingBytesMax = passingBytesMax
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** Lets an entry go in its turn, which may be now. @param from is the same for a sender */
  add<T>(from: object, entry: Entry<T>): Promise<T> {
    const sender = this.#senderOf(from)
    if (this.#isClosed) return this.#go(sender, entry)
    if (sender.entries.length === 0 && sender.unassignedBytes < UNASSIGNED_BYTES_MAX) {
      if (!this.#isDue && entry.hasRoom()) return this.#go(sender, entry)
      // Each gets half of what is left, so a smaller one always finds room.
      const leftBytes = this.passingBytesMax - this.#passingBytes
      if (sender.passingBytes + entry.sizeBytes <= leftBytes / 2) return this.#pass(sender, entry)
    }
    return this.wait(from, entry)
  }

  /** As add(), but the entry goes in a later turn, and only with room. */
  wait<T>(from: object, entry: Entry<T>): Promise<T> {
    const sender = this.#senderOf(from)
    return new Promise((resolve, reject) => {
      sender.entries.push({
        sizeBytes: entry.sizeBytes,
        hasRoom: () => entry.hasRoom(),
        go: onAssigned => entry.go(onAssigned).then(resolve, reject),
        expiresAt: entry.expiresAt,
        expire: () => reject(entry.expire?.()),
      })
      if (entry.expiresAt !== undefined) this.#sweepLater()
      if (sender.entries.length > 1) return
      this.#enlist(sender)
      if (this.#mayGo(sender)) this.advanceSoon()
    })
  }

  /** There may be room now. */
  advanceSoon(): void {
    if (this.#isDue || this.isEmpty) return
    this.#isDue = true
    clock.setImmediate(() => {
      this.#isDue = false
      this.#advance(ENTRIES_A_TURN)
    })
  }

  /** All entries go now, and later ones at once. */
  close(): void {
    this.#isClosed = true
    clock.clear(this.#sweep)
    this.#advance(Number.POSITIVE_INFINITY)
  }

  #sweepLater(): void {
    this.#sweep ??= clock
      .setTimeout(() => {
        this.#sweep = undefined
        const now = clock.monotonicMs()
        const late = this.#waiting.filter(({ entries }) => (entries.peek()?.expiresAt ?? now) < now)
        for (const sender of late) this.#expire(sender)
        if (!this.isEmpty) this.#sweepLater()
      }, SWEEP_MS)
      .unref()
  }

  #expire(sender: Sender): void {
    const { entries } = sender
    this.#waiting.splice(this.#waiting.indexOf(sender), 1)
    sender.dueAt -= (entries.peek() as Entry<unknown>).sizeBytes
    for (let count = entries.length; count > 0; count--) {
      const entry = entries.shift() as Entry<unknown>
      if (entry.expiresAt === undefined) entries.push(entry)
      else entry.expire?.()
    }
    if (entries.length === 0) return
    this.#enlist(sender)
    this.advanceSoon()
  }

  #senderOf(from: object): Sender {
    let sender = this.#senders.get(from)
    if (sender === undefined) {
      sender = new Sender()
      this.#senders.set(from, sender)
    }
    return sender
  }

  #enlist(sender: Sender): void {
    const begunAt = Math.max(this.#now, sender.dueAt)
    const waiting = this.#waiting
    sender.dueAt = begunAt + (sender.entries.peek() as Entry<unknown>).sizeBytes
    let index = waiting.length
    while (index > 0 && waiting[index - 1].dueAt > sender.dueAt) index--
    waiting.splice(index, 0, sender)
  }

  readonly #mayGo = ({ entries, unassignedBytes }: Sender): boolean =>
    this.#isClosed || (unassignedBytes < UNASSIGNED_BYTES_MAX && entries.peek()?.hasRoom() === true)

  #advance(entriesMax: number): void {
    const waiting = this.#waiting
    for (let count = 0; count < entriesMax; count++) {
      const index = waiting.findIndex(this.#mayGo)
      if (index === -1) return
      const [sender] = waiting.splice(index, 1)
      const entry = sender.entries.shift() as Entry<unknown>
      // Time stays within the entry that goes, unless that was held up and is overdue.
      const evenAt = this.#now + entry.sizeBytes / (waiting.length + 1)
      const begunAt = sender.dueAt - entry.sizeBytes
      this.#now = Math.max(this.#now, begunAt, Math.min(evenAt, sender.dueAt))
      if (sender.entries.length > 0) this.#enlist(sender)
      void this.#go(sender, entry)
    }
    this.advanceSoon()
  }

  async #pass<T>(sender: Sender, entry: Entry<T>): Promise<T> {
    sender.passingBytes += entry.sizeBytes
    this.#passingBytes += entry.sizeBytes
    try {
      return await this.#go(sender, entry)
    } finally {
      sender.passingBytes -= entry.sizeBytes
      this.#passingBytes -= entry.sizeBytes
    }
  }

  #go<T>(sender: Sender, entry: Entry<T>): Promise<T> {
    let unassignedBytes = entry.sizeBytes
    sender.unassignedBytes += unassignedBytes
    const onAssigned = (): void => {
      if (sender.unassignedBytes >= UNASSIGNED_BYTES_MAX) this.advanceSoon()
      sender.unassignedBytes -= unassignedBytes
      unassignedBytes = 0
    }
    const going = entry.go(onAssigned)
    // The caller gets the outcome. An entry that is refused is never assigned.
    if (unassignedBytes > 0) going.then(onAssigned, onAssigned)
    return going
  }
}
