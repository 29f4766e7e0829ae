/** One revision of the ACLs, arranged for look-ups. It does not change. */
import type { Walk } from '../../base/in-slices.ts'
import type { Acl } from './acl.ts'
import { Patterns } from './patterns.ts'

export class AclIndex {
  readonly revision: number
  /** The patterns of all ACLs by type of resource; only with the option allowIfNoAcls. */
  readonly closing: Patterns[] | undefined
  readonly #acls = new Map<string, Acl[]>()
  /** Made at a principal's first request: most principals of a large cluster make none here. */
  readonly #patterns = new Map<string, Map<string, Patterns[]>>()

  private constructor(revision: number, allowIfNoAcls: boolean) {
    this.revision = revision
    this.closing = allowIfNoAcls ? [] : undefined
  }

  static *of(acls: Iterable<Acl>, revision: number, allowIfNoAcls: boolean): Walk<AclIndex> {
    const index = new AclIndex(revision, allowIfNoAcls)
    for (const acl of acls) {
      if (!index.#acls.get(acl.principal)?.push(acl)) index.#acls.set(acl.principal, [acl])
      if (index.closing !== undefined) addTo(index.closing, acl)
      yield
    }
    return index
  }

  /** By host and type of resource. */
  patternsOf(principal: string): ReadonlyMap<string, Patterns[]> {
    const known = this.#patterns.get(principal)
    if (known !== undefined) return known
    const byHost = new Map<string, Patterns[]>()
    for (const acl of this.#acls.get(principal) ?? []) {
      const byType = byHost.get(acl.host) ?? []
      byHost.set(acl.host, byType)
      addTo(byType, acl)
    }
    if (byHost.size > 0) this.#patterns.set(principal, byHost)
    return byHost
  }
}

function addTo(byType: Patterns[], acl: Acl): void {
  byType[acl.resourceType] ??= new Patterns()
  byType[acl.resourceType].add(acl)
}
