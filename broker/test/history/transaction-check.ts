/**
 * Checks a history of transactions. A transaction counts as committed if its producer was told so,
 * or if anybody has read one of its records. The records of those transactions must also pass the
 * checks of a plain topic.
 */
import { Checker } from './checker.ts'
import { entryOf } from './collections.ts'
import type { Log, Poll, ReadRecord } from './events.ts'
import { type Finding, Findings } from './findings.ts'
import { checkLoop } from './loop-check.ts'
import {
  type CommitAsked,
  type Ended,
  type LastOffset,
  nameOf,
  type Place,
  type TransactionEvent,
  type Written,
} from './transaction-events.ts'

export interface TransactionVerdict {
  readonly findings: readonly Finding[]
  /** Commits whose producers have learnt no outcome. */
  readonly inDoubt: { readonly whole: number; readonly absent: number }
}

/** @param events end with the last reads @param compacted names of topics */
export function checkTransactions(
  events: readonly TransactionEvent[],
  compacted: readonly string[],
  isRestored = false,
): TransactionVerdict {
  return new TransactionCheck(events, compacted, isRestored).run()
}

class TransactionCheck {
  readonly #findings = new Findings()
  readonly #events: readonly TransactionEvent[]
  readonly #compacted: readonly string[]
  readonly #isRestored: boolean
  readonly #outcomes = new Map<string, Ended['outcome']>()
  /** The transactions that may be committed, each client's in their order. */
  readonly #asked: CommitAsked[]
  /** The same transactions, by the values of their records. */
  readonly #writers = new Map<string, CommitAsked>()
  readonly #committed = new Set<CommitAsked>()
  readonly #reads: ((Poll | Log) & Place)[]
  readonly #logs = new Map<string, readonly ReadRecord[]>()
  readonly #lastOffsets: LastOffset[]

  constructor(
    events: readonly TransactionEvent[],
    compacted: readonly string[],
    isRestored: boolean,
  ) {
    this.#events = events
    this.#isRestored = isRestored
    this.#compacted = compacted
    for (const event of events) {
      if (event.type === 'ended') this.#outcomes.set(event.transaction, event.outcome)
      else if (event.type === 'log') this.#logs.set(nameOf(event), event.records)
    }
    this.#asked = events
      .filter(event => event.type === 'commitAsked')
      .filter(({ transaction }) => this.#outcomes.get(transaction) !== 'aborted')
    for (const asked of this.#asked) {
      for (const { value } of asked.writes) this.#writers.set(value, asked)
      if (this.#outcomes.has(asked.transaction)) this.#committed.add(asked)
    }
    this.#reads = events.filter(event => event.type === 'poll' || event.type === 'log')
    this.#lastOffsets = events.filter(event => event.type === 'lastOffset')
  }

  run(): TransactionVerdict {
    // First, because it learns of further transactions that are committed.
    this.#checkReads()
    this.#checkWholeness()
    this.#checkCycles()
    this.#checkStates()
    for (const last of this.#lastOffsets) {
      const report = this.#findings.reportOf(`group ${last.group}, ${nameOf(last)}`)
      checkLoop(last, this.#logs.get(nameOf(last)) ?? [], [...this.#committed], report)
    }
    const inDoubt = this.#asked.filter(({ transaction }) => !this.#outcomes.has(transaction))
    const whole = inDoubt.filter(asked => this.#committed.has(asked)).length
    return {
      findings: [...this.#findings.all, ...this.#checkTopics()],
      inDoubt: { whole, absent: inDoubt.length - whole },
    }
  }

  #checkReads(): void {
    for (const read of this.#reads) {
      const report = this.#findings.reportOf(nameOf(read))
      for (const [offset, value] of read.records) {
        const writer = this.#writers.get(value)
        const what = `${read.client} read "${value}" at ${offset}, at ${read.end}`
        if (writer === undefined) report('abortedRead', `${what}, which was never committed`)
        else if (read.end >= writer.end) this.#committed.add(writer)
        else report('earlyRead', `${what}, but its commit was asked for at ${writer.end}`)
      }
    }
  }

  #checkWholeness(): void {
    const kept = new Set([...this.#logs.values()].flat().map(([, value]) => value))
    const mayBeCompacted = this.#compactionRule()
    for (const { transaction, writes, consumed } of this.#committed) {
      const records = writes.filter(write => !kept.has(write.value) && !mayBeCompacted(write))
      const offsets = (consumed?.offsets ?? []).filter(one => {
        const last = this.#lastOffsets.find(
          last => last.group === consumed?.group && nameOf(last) === nameOf(one),
        )
        return last?.offset !== undefined && last.offset < one.offset
      })
      const missing = [
        ...records.map(write => `"${write.value}" at ${write.offset} of ${nameOf(write)}`),
        ...offsets.map(one => `the group's offset ${one.offset} of ${nameOf(one)}`),
      ]
      if (missing.length === 0) continue
      const kind = writes.some(({ value }) => kept.has(value)) ? 'torn' : 'lost'
      this.#findings.reportOf(transaction)(`${kind}Transaction`, `it lacks ${missing.join('; ')}`)
    }
  }

  /** A record may be gone if its key has a later one. key-check.ts judges the last of each key. */
  #compactionRule(): (write: Written) => boolean {
    const keyOf = (write: Written): string => `${nameOf(write)}, ${write.key}`
    const newest = new Map<string, number>()
    for (const write of this.#asked.flatMap(({ writes }) => writes)) {
      newest.set(keyOf(write), Math.max(write.offset, newest.get(keyOf(write)) ?? -1))
    }
    return write =>
      this.#compacted.includes(write.topic) &&
      write.key !== undefined &&
      (write.isTombstone === true || newest.get(keyOf(write)) !== write.offset)
  }

  /** Follows what transactions have read, depth first. */
  #checkCycles(): void {
    const done = new Set<CommitAsked>()
    const visit = (asked: CommitAsked, path: readonly CommitAsked[]): void => {
      if (done.has(asked)) return
      if (path.includes(asked)) {
        const cycle = path.slice(path.indexOf(asked)).map(({ transaction }) => transaction)
        this.#findings.reportOf(cycle.join(' and '))('readCycle', 'they have read each other')
        return
      }
      for (const writer of new Set(asked.reads.map(value => this.#writers.get(value)))) {
        if (writer !== undefined && writer !== asked) visit(writer, [...path, asked])
      }
      done.add(asked)
    }
    for (const asked of this.#asked) visit(asked, [])
  }

  #checkStates(): void {
    for (const event of this.#events) {
      if (event.type === 'haunted' && event.isAccepted) {
        const message = `its ${event.request} was accepted at ${event.end}, after it was fenced`
        this.#findings.reportOf(event.client)('zombie', message)
      } else if (event.type === 'lastStable' && event.offset < event.highWatermark) {
        const message = `the last stable offset stays at ${event.offset} of ${event.highWatermark}`
        this.#findings.reportOf(nameOf(event))('stuck', message)
      }
    }
  }

  /** Takes the records of transactions as plain sends. Aborted records and markers are holes. */
  #checkTopics(): Finding[] {
    const checkers = new Map<string, Checker>()
    const checkerOf = (topic: string): Checker =>
      entryOf(checkers, topic, () => {
        const isCompacted = this.#compacted.includes(topic)
        return new Checker({ isCompacted, hasHoles: true, isRestored: this.#isRestored })
      })
    let sequence = 0
    for (const asked of this.#asked) {
      const { client, start, end } = asked
      const outcome = this.#committed.has(asked) ? 'done' : 'unknown'
      for (const write of asked.writes) {
        const send = { ...write, client, start, end, outcome, sequence: sequence++ } as const
        checkerOf(write.topic).add({ type: 'send', mode: 'idempotent', ...send })
      }
    }
    for (const read of this.#reads) {
      const records = read.records.filter(([, value]) => this.#writers.has(value))
      checkerOf(read.topic).add({ ...read, records })
    }
    return [...checkers].flatMap(([topic, checker]) =>
      checker.finish().map(({ kind, message }) => ({ kind, message: `${topic}, ${message}` })),
    )
  }
}
