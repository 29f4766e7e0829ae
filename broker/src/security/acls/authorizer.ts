/** Tells the rights of clients from the registry's ACLs, and caches them until those change. */
import { isIP } from 'node:net'
import { atOnce, type Walk } from '../../base/in-slices.ts'
import { spellingsOf } from '../../network/identity.ts'
import type { Topic, TopicRegistry } from '../../topics/registry.ts'
import { mayMeanAnother } from '../logins/subject.ts'
import type { Acl } from './acl.ts'
import { AclIndex } from './acl-index.ts'
import { EVERYBODY, OPERATION, RESOURCE } from './codes.ts'
import { type HostTest, includesAddress } from './hosts.ts'
import type { CheckedAcls } from './options.ts'
import type { Patterns } from './patterns.ts'
import { type CacheRoom, Rights } from './rights.ts'

/** The limit of cached clients and decisions. The cache begins anew when it is reached. */
const CACHED_MAX = 20_000

/** A client, as far as its rights depend on it. */
interface Asker {
  readonly principal: string
  readonly host: string
}

interface Guarded {
  readonly acls?: Authorizer | undefined
}

interface StoredAcls {
  readonly rows: ReadonlyMap<string, Acl>
  /** Grows whenever the rows change. */
  readonly revision: number
  /** Set by the authorizer: it gets the rows of the next revision before they count. */
  onComing?: ((rows: Iterable<Acl>) => Walk) | undefined
}

export class Authorizer {
  readonly #stored: StoredAcls
  readonly #options: CheckedAcls
  #index: AclIndex
  /** The index of the revision that the stored ACLs are about to have. */
  #coming: AclIndex | undefined
  /** Rights by principal and address: the connections of a client share them. */
  readonly #cache = new Map<string, Map<string, Rights>>()
  #room: CacheRoom = { left: CACHED_MAX }

  constructor(stored: StoredAcls, options: CheckedAcls) {
    this.#stored = stored
    this.#options = options
    this.#index = this.#currentIndex()
    stored.onComing = rows => this.#preparing(rows)
  }

  rightsOf({ principal, host }: Asker): Rights {
    if (this.#index.revision !== this.#stored.revision) {
      this.#index = this.#currentIndex()
      this.#clearCache()
    } else if (this.#room.left <= 0) this.#clearCache()
    return this.#cache.get(principal)?.get(host) ?? this.#newRights(principal, host)
  }

  #newRights(principal: string, address: string): Rights {
    const [first, ...further] = spellingsOf(principal)
    const own = [first, ...further.filter(name => !mayMeanAnother(name))]
    const isSuperUser = own.some(name => this.#options.superUsers.includes(name))
    // No ACL is looked at for a super user, who must be able to delete any.
    const patternsOf = (names: readonly string[], isIncluded: HostTest): Patterns[][] =>
      isSuperUser ? [] : this.#patternsOf([...names, EVERYBODY], isIncluded)
    const isIncluded = includesAddress(address)
    const applying = patternsOf(own, isIncluded)
    // A client without an address may be at any host.
    const denying = patternsOf([first, ...further], isIP(address) ? isIncluded : () => true)
    const grounds = { isSuperUser, applying, denying, closing: this.#index.closing }
    const rights = new Rights(grounds, this.#room)
    this.#cache.set(principal, (this.#cache.get(principal) ?? new Map()).set(address, rights))
    this.#room.left--
    return rights
  }

  #patternsOf(principals: readonly string[], isIncluded: HostTest): Patterns[][] {
    return principals
      .flatMap(name => [...this.#index.patternsOf(name)])
      .filter(([host]) => isIncluded(host))
      .map(([, byType]) => byType)
  }

  *#preparing(rows: Iterable<Acl>): Walk {
    this.#coming = yield* AclIndex.of(rows, this.#stored.revision + 1, this.#options.allowIfNoAcls)
  }

  #currentIndex(): AclIndex {
    const { rows, revision } = this.#stored
    if (this.#coming?.revision === revision) return this.#coming
    return atOnce(AclIndex.of(rows.values(), revision, this.#options.allowIfNoAcls))
  }

  #clearCache(): void {
    this.#cache.clear()
    // Requests under way still have their rights, which must not grow any further.
    this.#room.left = 0
    this.#room = { left: CACHED_MAX }
  }
}

/** Without ACLs, everybody may describe every topic. */
export function mayDescribe({ acls }: Guarded, client: Asker, topic: string): boolean {
  return acls?.rightsOf(client).may(OPERATION.DESCRIBE, RESOURCE.TOPIC, topic) ?? true
}

/**
 * Steps that read the registry again for an unknown topic look topics up by this. A hidden topic
 * then takes them as long as a missing one, and the time of an answer does not tell which it is.
 */
export function visibleTopic(
  broker: Guarded & { readonly topics: TopicRegistry },
  client: Asker,
  name: string,
): Topic | undefined {
  return mayDescribe(broker, client, name) ? broker.topics.get(name) : undefined
}
