/** Checks the positions and the committed offsets of one group in one partition. */
import { entryOf, withGreatestBefore } from './collections.ts'
import type { Assign, Commit, Committed, Poll, Span } from './events.ts'
import type { Report } from './findings.ts'

/** A client has learnt the group's offset. None counts as 0, where the group begins. */
interface Learnt extends Span {
  readonly client: string
  readonly offset: number
}

interface Position {
  /** The offset after the last one that the consumer has had. */
  next: number | undefined
  /** When it got the partition, if it has not polled since. */
  assignedAt: number | undefined
}

type Write = Span & Pick<Commit, 'offset' | 'outcome'>
const NO_COMMIT: Write = { offset: 0, outcome: 'done', start: -Infinity, end: -Infinity }

export class GroupCheck {
  readonly #report: Report
  readonly #isHole: (from: number, end: number) => boolean
  /** Offsets that a consumer has passed over. Only the last read tells whether they had records. */
  readonly #passed: { from: number; end: number; message: string }[] = []
  readonly #positions = new Map<string, Position>()
  /** Ranges of offsets that were polled. */
  readonly #polled: [from: number, end: number][] = []
  readonly #commits: Write[] = [NO_COMMIT]
  readonly #learnt: Learnt[] = []

  /** @param isHole tells at the end whether a consumer was right to pass over these offsets */
  constructor(report: Report, isHole: (from: number, end: number) => boolean) {
    this.#report = report
    this.#isHole = isHole
  }

  add(event: Assign | Poll | Commit | Committed): void {
    if (event.type === 'assign') this.#positionOf(event.client).assignedAt ??= event.start
    else if (event.type === 'poll') this.#addPoll(event)
    else if (event.type === 'commit') this.#commits.push(event)
    else this.#learnt.push({ ...event, offset: Math.max(0, event.offset) })
  }

  #positionOf(client: string): Position {
    return entryOf(this.#positions, client, () => ({ next: undefined, assignedAt: undefined }))
  }

  #addPoll({ client, records, mayJump, end }: Poll): void {
    const position = this.#positionOf(client)
    for (const [offset] of records) {
      const range = this.#polled.at(-1)
      if (range?.[1] === offset) range[1]++
      else this.#polled.push([offset, offset + 1])
      const { next, assignedAt } = position
      position.next = offset + 1
      position.assignedAt = undefined
      if (mayJump || offset === next) continue
      if (assignedAt !== undefined) this.#learnt.push({ client, offset, start: assignedAt, end })
      else if (next !== undefined) {
        const message = `${client} got offset ${offset} after ${next - 1}, at ${end}`
        if (offset > next) this.#passed.push({ from: next, end: offset, message })
        else this.#report('backwards', message)
      }
    }
  }

  finish(): void {
    this.#checkHoles()
    this.#checkOffsets()
  }

  #checkHoles(): void {
    for (const { from, end, message } of this.#passed) {
      if (!this.#isHole(from, end)) this.#report('skip', message)
    }
    let reached = 0
    for (const [from, end] of this.#polled.toSorted((a, b) => a[0] - b[0])) {
      if (from > reached && !this.#isHole(reached, from)) {
        this.#report('skip', `no member got offsets ${reached} to ${from - 1}`)
      }
      reached = Math.max(reached, end)
    }
  }

  /**
   * An offset is right if a commit of it may be the last one. A commit is replaced by one that
   * begins after its end; one with an unknown outcome has no end.
   */
  #checkOffsets(): void {
    const byOffset = new Map<number, Write[]>()
    for (const commit of this.#commits) {
      if (commit.outcome !== 'failed') entryOf(byOffset, commit.offset, () => []).push(commit)
    }
    const done = this.#commits.filter(({ outcome }) => outcome === 'done')
    for (const [read, lastStart] of withGreatestBefore(this.#learnt, done, ({ start }) => start)) {
      const begun = (byOffset.get(read.offset) ?? []).filter(({ start }) => start <= read.end)
      const got = `${read.client} got the committed offset ${read.offset} at ${read.end}`
      if (begun.length === 0) this.#report('foreignOffset', `${got}, which nobody had committed`)
      else if (begun.every(({ outcome, end }) => outcome === 'done' && end < lastStart)) {
        this.#report('staleOffset', `${got}, which a commit at ${lastStart} had replaced`)
      }
    }
  }
}
