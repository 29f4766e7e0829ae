/** The rights of a principal at a host, by one state of the ACLs. They never change. */
import { ALL_OPERATIONS, allowedBy, type Patterns } from './patterns.ts'

/** Decisions on longer names are not cached. Every valid name of a topic fits. */
const CACHED_LENGTH_MAX = 255

/** The patterns of a principal and host, by the type of resource. */
export type PatternsByType = readonly (Patterns | undefined)[]

/** The entries that the caches of all clients together may still add. */
export interface CacheRoom {
  left: number
}

interface Grounds {
  readonly isSuperUser: boolean
  /** The ACLs whose principal and host fit the client. */
  readonly applying: readonly PatternsByType[]
  /** The ACLs that may fit, by an ambiguous spelling or an unknown host. Only denials count. */
  readonly denying: readonly PatternsByType[]
  /** The ACLs of all principals, if a resource without any is open to all. */
  readonly closing: PatternsByType | undefined
}

export class Rights {
  readonly #grounds: Grounds
  readonly #room: CacheRoom
  /** Allowed operations, by the type and the name of a resource. */
  readonly #decided: Map<string, number>[] = []
  /** The operations that are allowed on at least one resource, by its type. */
  readonly #decidedOnAny: number[] = []

  constructor(grounds: Grounds, room: CacheRoom) {
    this.#grounds = grounds
    this.#room = room
  }

  may(operation: number, type: number, name: string): boolean {
    return (this.operationsOn(type, name) & (1 << operation)) !== 0
  }

  /** Bit n is set if the operation n is allowed, as in Kafka's fields of authorized operations. */
  operationsOn(type: number, name: string): number {
    const decided = this.#decided[type]?.get(name)
    if (decided !== undefined) return decided
    const operations = this.#decide(type, patterns => patterns.verdictOnName(name))
    if (this.#room.left > 0 && name.length <= CACHED_LENGTH_MAX) {
      this.#room.left--
      this.#decided[type] ??= new Map()
      this.#decided[type].set(name, operations)
    }
    return operations
  }

  /** Whether the operation is allowed on some name of this type, whether that exists or not. */
  mayOnAny(operation: number, type: number): boolean {
    this.#decidedOnAny[type] ??= this.#operationsOnAny(type)
    return (this.#decidedOnAny[type] & (1 << operation)) !== 0
  }

  #operationsOnAny(type: number): number {
    let operations = this.#decide(type, patterns => patterns.verdictOnPrefix(''))
    for (const byType of this.#grounds.applying) {
      for (const name of byType[type]?.names.keys() ?? []) {
        operations |= this.#decide(type, patterns => patterns.verdictOnName(name))
      }
      for (const prefix of byType[type]?.prefixes.keys() ?? []) {
        operations |= this.#decide(type, patterns => patterns.verdictOnPrefix(prefix))
      }
    }
    return operations
  }

  #decide(type: number, verdictOf: (patterns: Patterns) => number): number {
    const { isSuperUser, applying, denying, closing } = this.#grounds
    const verdictIn = (byType: PatternsByType): number => {
      const patterns = byType[type]
      return patterns === undefined ? 0 : verdictOf(patterns)
    }
    if (isSuperUser || (closing !== undefined && verdictIn(closing) === 0)) return ALL_OPERATIONS
    const sumOf = (all: readonly PatternsByType[]): number =>
      all.reduce((verdict, byType) => verdict | verdictIn(byType), 0)
    return allowedBy(sumOf(applying) | (sumOf(denying) & ~ALL_OPERATIONS))
  }
}
