/**
 * The ACLs of one principal, host and type of resource, by their patterns. A look-up takes one
 * step for each length that a prefix has, however many ACLs there are.
 *
 * A *verdict* has bit n for an operation n that is allowed, and bit 16 + n for one that is denied.
 * So the verdict of several ACLs is the bitwise or of theirs.
 */
import type { Acl } from './acl.ts'
import { OPERATION, PATTERN, PERMISSION, WILDCARD } from './codes.ts'

const DENIED_FROM = 16
export const ALL_OPERATIONS = 2 ** DENIED_FROM - 1

/** The operation that comes with a permission. A denial implies nothing. */
const IMPLIED: Readonly<Record<number, number | undefined>> = {
  [OPERATION.READ]: OPERATION.DESCRIBE,
  [OPERATION.WRITE]: OPERATION.DESCRIBE,
  [OPERATION.DELETE]: OPERATION.DESCRIBE,
  [OPERATION.ALTER]: OPERATION.DESCRIBE,
  [OPERATION.ALTER_CONFIGS]: OPERATION.DESCRIBE_CONFIGS,
}

function verdictOf({ operation, permissionType }: Acl): number {
  const bits = operation === OPERATION.ALL ? ALL_OPERATIONS : 1 << operation
  if (permissionType !== PERMISSION.ALLOW) return bits << DENIED_FROM
  return bits | (1 << (IMPLIED[operation] ?? operation))
}

/** The operations that a verdict allows and does not deny, a bit for each. */
export function allowedBy(verdict: number): number {
  return verdict & ~(verdict >>> DENIED_FROM) & ALL_OPERATIONS
}

export class Patterns {
  /** Verdicts by literal names. */
  readonly names = new Map<string, number>()
  /** Verdicts by prefixes. The wildcard is the empty prefix. */
  readonly prefixes = new Map<string, number>()
  readonly #prefixLengths = new Set<number>()

  add(acl: Acl): void {
    const isLiteral = acl.patternType === PATTERN.LITERAL
    const isWildcard = isLiteral && acl.resourceName === WILDCARD
    const key = isWildcard ? '' : acl.resourceName
    const verdicts = isLiteral && !isWildcard ? this.names : this.prefixes
    verdicts.set(key, (verdicts.get(key) ?? 0) | verdictOf(acl))
    if (verdicts === this.prefixes) this.#prefixLengths.add(key.length)
  }

  verdictOnName(name: string): number {
    return (this.names.get(name) ?? 0) | this.verdictOnPrefix(name)
  }

  /** The verdict that all names with this prefix share. */
  verdictOnPrefix(prefix: string): number {
    let verdict = 0
    for (const length of this.#prefixLengths) {
      if (length <= prefix.length) verdict |= this.prefixes.get(prefix.slice(0, length)) ?? 0
    }
    return verdict
  }
}
