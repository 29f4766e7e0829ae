/**
 * The reads that wait for one confirmation (read-route.ts), indexed by the writes that could change
 * them. The index is built when the first write asks, so reads without writes do not pay for it.
 */
import type { RoutedRead } from './routed-read.ts'
import { CHANGE, changesOf, kindOfChange } from './write-changes.ts'
import { subjectsOf } from './writes-under-way.ts'

export interface UnconfirmedRead {
  readonly read: RoutedRead
  readonly resolve: (outcome: unknown) => void
  isTaken: boolean
}

export class UnconfirmedReads {
  readonly #all: UnconfirmedRead[] = []
  /** By the results of subjectsOf(). It has the first `#indexed` reads. */
  #bySubject: Map<number, UnconfirmedRead[]> | undefined
  #indexed = 0

  add(read: RoutedRead, resolve: UnconfirmedRead['resolve']): void {
    this.#all.push({ read, resolve, isTaken: false })
  }

  /** The reads that no write has taken. */
  rest(): UnconfirmedRead[] {
    return this.#indexed === 0 ? this.#all : this.#all.filter(({ isTaken }) => !isTaken)
  }

  /** Takes out the reads that a write could change. Undefined: there are more than `countMax`. */
  static takeChangedBy(
    groups: Iterable<UnconfirmedReads>,
    write: Uint8Array,
    countMax: number,
  ): UnconfirmedRead[] | undefined {
    const subjects = subjectsChangedBy(write)
    const lists: UnconfirmedRead[][] = []
    const taken = new Set<UnconfirmedRead>()
    for (const group of groups) {
      const index = group.#index()
      for (const subject of subjects ?? index.keys()) {
        const list = index.get(subject)
        if (list === undefined) continue
        for (const one of list) if (!one.isTaken && taken.add(one).size > countMax) return undefined
        lists.push(list)
      }
    }
    for (const list of lists) list.length = 0
    for (const one of taken) one.isTaken = true
    return [...taken]
  }

  #index(): Map<number, UnconfirmedRead[]> {
    this.#bySubject ??= new Map()
    for (; this.#indexed < this.#all.length; this.#indexed++) {
      const one = this.#all[this.#indexed]
      for (const subject of subjectsOf(one.read.name, one.read.args)) {
        const list = this.#bySubject.get(subject)
        if (list === undefined) this.#bySubject.set(subject, [one])
        else if (list.at(-1) !== one) list.push(one)
      }
    }
    return this.#bySubject
  }
}

/** The results of subjectsOf() whose reads a write could change; undefined: all. */
export function subjectsChangedBy(write: Uint8Array): number[] | undefined {
  const changes = changesOf(write, true)
  const changesAll = changes.some(change => kindOfChange(change) >= CHANGE.removal)
  return changesAll ? undefined : [CHANGE.everything, ...changes.map(subjectOfChange)]
}

/** An append stands for every change of a partition's log. */
function subjectOfChange(change: number): number {
  const kind = kindOfChange(change)
  return kind === CHANGE.records ? change : change - kind + CHANGE.append
}
