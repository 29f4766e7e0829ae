/** Compares what was sent to a partition with what was read from it. */
import { withGreatestBefore } from './collections.ts'
import type { End, Log, ReadRecord, Send } from './events.ts'
import type { Report } from './findings.ts'

type Placed = Send & { readonly offset: number }

export class PartitionCheck {
  readonly #report: Report
  /** By their values. */
  readonly #sends = new Map<string, Send>()
  /** The value that was read first, by its offset. */
  readonly #read = new Map<number, string>()
  readonly #ends: End[] = []
  #log: Log | undefined

  constructor(report: Report) {
    this.#report = report
  }

  addSend(send: Send): void {
    if (this.#sends.has(send.value)) throw new Error(`two sends have the value "${send.value}"`)
    this.#sends.set(send.value, send)
  }

  addRead(client: string, records: readonly ReadRecord[]): void {
    for (const [offset, value] of records) {
      const known = this.#read.get(offset)
      if (known === undefined) this.#read.set(offset, value)
      else if (known !== value) {
        this.#report('conflict', `${client} read "${value}" at ${offset}, another one "${known}"`)
      }
    }
  }

  addEnd(end: End): void {
    this.#ends.push(end)
  }

  addLog(log: Log): void {
    this.#log = log
    this.addRead(log.client, log.records)
  }

  finish(): void {
    const offsets = this.#checkReads()
    const acknowledged: Placed[] = []
    for (const send of this.#sends.values()) {
      if (send.outcome !== 'done') continue
      // -1: its client was told no offset, and nobody has read it.
      const offset = send.offset ?? offsets.get(send.value) ?? -1
      acknowledged.push(offset === send.offset ? (send as Placed) : { ...send, offset })
      const read = this.#read.get(offset) ?? send.value
      if (read === send.value) continue
      this.#report('conflict', `"${send.value}" was acknowledged at ${offset}, which has "${read}"`)
    }
    // Which of a record's copies was acknowledged, only its producer can tell.
    const isSure = ({ value, mode, offset }: Placed): boolean =>
      offset >= 0 && (mode !== 'retrying' || this.#sends.get(value)?.offset !== undefined)
    const placed = acknowledged.filter(isSure)
    this.#checkOrder(placed)
    this.#checkEnds(placed)
    if (this.#log !== undefined) this.#checkLog(this.#log, acknowledged)
  }

  /** @returns an offset of each value that was read */
  #checkReads(): Map<string, number> {
    const offsets = new Map<string, number>()
    for (const [offset, value] of this.#read) {
      const send = this.#sends.get(value)
      const other = offsets.get(value)
      if (other === undefined) offsets.set(value, offset)
      if (send === undefined) {
        this.#report('foreign', `nobody has sent "${value}", which is at ${offset}`)
      } else if (send.outcome === 'failed') {
        this.#report('failedButRead', `"${value}" was refused, and is at ${offset}`)
      } else if (other !== undefined && send.mode !== 'retrying') {
        this.#report('duplicate', `"${value}" is at ${other} and at ${offset}`)
      }
    }
    return offsets
  }

  /** A record follows its idempotent producer's earlier ones, and all that were acknowledged. */
  #checkOrder(placed: readonly Placed[]): void {
    const lastOf = new Map<string, Placed>()
    /** Of the records so far, the one that was sent last. */
    let newest: Placed | undefined
    for (const send of placed.toSorted((a, b) => a.offset - b.offset)) {
      const last = lastOf.get(send.client)
      let before: Placed | undefined
      if (newest !== undefined && send.end < newest.start) before = newest
      else if (send.mode === 'idempotent' && send.sequence < (last?.sequence ?? -1)) before = last
      if (before !== undefined && before.offset < send.offset) {
        const later = `the later "${before.value}" at ${before.offset}`
        this.#report('disorder', `"${send.value}" is at ${send.offset}, and ${later}`)
      }
      lastOf.set(send.client, send)
      if (newest === undefined || send.start > newest.start) newest = send
    }
  }

  #checkEnds(placed: readonly Placed[]): void {
    for (const [end, offset] of withGreatestBefore(this.#ends, placed, send => send.offset)) {
      if (end.offset > offset) continue
      const told = `${end.client} was told at ${end.end} that the log ends by ${end.offset}`
      this.#report('staleEnd', `${told}, but offset ${offset} was acknowledged before`)
    }
  }

  #checkLog(log: Log, acknowledged: readonly Placed[]): void {
    const { reachedOffset, endOffset } = log
    if (reachedOffset < endOffset) {
      this.#report('unreadable', `the last read got to ${reachedOffset} of ${endOffset}`)
    }
    const values = new Map(log.records)
    const isLost = (offset: number, value: string): boolean =>
      values.get(offset) !== value && (offset < reachedOffset || offset >= endOffset)
    for (const { offset, value, end } of acknowledged) {
      if (end > log.start || !isLost(offset, value)) continue
      this.#report('lost', `"${value}" was acknowledged at ${offset}, and is not there in the end`)
    }
    for (const [offset, value] of this.#read) {
      if (!isLost(offset, value)) continue
      this.#report('lost', `"${value}" was read at ${offset}, and is not there in the end`)
    }
  }
}
