/**
 * One request with its client's rights: the checks from which each API makes its `rights`.
 *
 * Invariants
 *  1. A handler gets only those parts of a request that its client has the rights for.
 *  2. A name is judged before it is looked up, so a refusal does not tell whether it exists.
 *  3. A request is judged by one state of the ACLs, that of its beginning.
 *  4. The requests of a connection leave inParts() in the order in which they came.
 */

import { atOnce, inTurns, mapInTurns, type Walk } from '../base/in-slices.ts'
import { Lines } from '../base/lines.ts'
import { spellingsOf } from '../network/identity.ts'
import type { ApiName, RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode } from '../protocol/errors.ts'
import { CLUSTER_NAME, OPERATION, RESOURCE } from '../security/acls/codes.ts'
import type { Rights } from '../security/acls/rights.ts'
import type { BrokerContext, Client } from './context.ts'
import { completeAnswer, NOT_ASKED, type Request, refusing } from './request.ts'

export type Operation = keyof typeof OPERATION
type Kind = 'TOPIC' | 'GROUP' | 'CLUSTER' | 'TRANSACTIONAL_ID'

export interface Denial {
  readonly errorCode: ErrorCode
  readonly errorMessage: string
}

/** Rights go by names. The handler never gets an unknown id, which it might find a moment later. */
export const UNKNOWN_ID: Denial = {
  errorCode: ERROR.UNKNOWN_TOPIC_ID,
  errorMessage: 'there is no topic with this id',
}

export type AccessOf<N extends ApiName> = Access<RequestOf<N>, ResponseOf<N>>

type ListName<T> = { [K in keyof T]-?: T[K] extends readonly unknown[] ? K : never }[keyof T]
type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never

const judged = new Lines()

export class Access<Q, A> {
  readonly broker: BrokerContext
  readonly client: Client
  readonly rights: Rights
  readonly #request: Request<Q, A>

  constructor(request: Request<Q, A>, rights: Rights) {
    this.broker = request.broker
    this.client = request.client
    this.rights = rights
    this.#request = request
  }

  // ---------------------------------------------------------------- checks
  //
  // Each logs and returns the denial, or returns undefined if the client has the right.

  topic(operation: Operation, name: string): Denial | undefined {
    return this.#check(operation, 'TOPIC', name)
  }

  group(operation: Operation, groupId: string): Denial | undefined {
    return this.#check(operation, 'GROUP', groupId)
  }

  transactionalId(operation: Operation, id: string): Denial | undefined {
    return this.#check(operation, 'TRANSACTIONAL_ID', id)
  }

  cluster(operation: Operation): Denial | undefined {
    return this.#check(operation, 'CLUSTER', CLUSTER_NAME)
  }

  #check(operation: Operation, kind: Kind, name: string): Denial | undefined {
    if (this.may(operation, kind, name)) return undefined
    const { client } = this
    const errorCode = ERROR[`${kind}_AUTHORIZATION_FAILED`]
    const lack = `lacks ${operation} on the ${kind}`
    const logged = { errorCode, errorMessage: `${spellingsOf(client.principal)[0]} ${lack}` }
    this.broker.refusals.add(this.#request.name, client, logged, name)
    // Only the log has the name: the client may have sent a topic's id.
    return { errorCode, errorMessage: `the client ${lack}` }
  }

  // ---------------------------------------------------------------- rights that are not logged

  may(operation: Operation, kind: Kind, name: string): boolean {
    return this.rights.may(OPERATION[operation], RESOURCE[kind], name)
  }

  mayOnCluster(operation: Operation): boolean {
    return this.may(operation, 'CLUSTER', CLUSTER_NAME)
  }

  mayDescribe(kind: Kind, name: string): boolean {
    return this.may('DESCRIBE', kind, name)
  }

  /** @param offered a handler's field of authorized operations @returns the client's among them */
  operations(offered: number, kind: Kind, name: string): number {
    if (offered === NOT_ASKED) return offered
    return offered & this.rights.operationsOn(RESOURCE[kind], name)
  }

  /** The group, with only those authorized operations that the client has. */
  withOperations<G extends { groupId: string; authorizedOperations: number }>(group: G): G {
    const authorizedOperations = this.operations(group.authorizedOperations, 'GROUP', group.groupId)
    return { ...group, authorizedOperations }
  }

  /** As withOperations(), but changes the topics in place. */
  *maskOperations(topics: { name: string | null; topicAuthorizedOperations: number }[]): Walk {
    for (const topic of topics) {
      const offered = topic.topicAuthorizedOperations
      topic.topicAuthorizedOperations = this.operations(offered, 'TOPIC', topic.name ?? '')
      yield
    }
  }

  /** As operations(). A client that may not describe the cluster is told none. */
  clusterOperations(offered: number): number {
    if (offered !== NOT_ASKED && !this.mayOnCluster('DESCRIBE')) return 0
    return this.operations(offered, 'CLUSTER', CLUSTER_NAME)
  }

  // ---------------------------------------------------------------- answers

  /** Calls the handler. Only for Produce with acks 0 is its answer undefined. */
  handle(changes?: Partial<Q>): Promise<A> {
    const { api, content } = this.#request
    const allowed = changes === undefined ? content : { ...content, ...changes }
    return api.handle(this.broker, allowed, this.client) as Promise<A>
  }

  /** The answer that refuses the whole request. @param changes make it a part of the request */
  *refusing(denial: Denial, changes?: Partial<Q>): Walk<A> {
    const content = { ...this.#request.content, ...changes }
    return (yield* refusing({ ...this.#request, content }, denial)) ?? this.emptyAnswer()
  }

  /** As refusing(), for a small answer. */
  refusal(denial: Denial, changes?: Partial<Q>): A {
    return atOnce(this.refusing(denial, changes))
  }

  emptyAnswer(): A {
    return completeAnswer(this.#request.name, {}) as A
  }

  /** Refuses the whole request if there is a denial. Else it goes on; by default to the handler. */
  unless(denial: Denial | undefined, goOn?: () => Promise<A>): Promise<A> {
    if (denial !== undefined) return Promise.resolve(inTurns(this.refusing(denial)))
    return goOn === undefined ? this.handle() : goOn()
  }

  /**
   * Judges each item of a list by itself. The handler gets the allowed ones.
   * @param asked the name of the list in the request @param answered that of its outcomes
   */
  inParts<K extends ListName<Q>>(
    asked: K,
    answered: ListName<A>,
    check: (part: ItemOf<Q[K]>) => Denial | undefined,
  ): Promise<A> {
    const { content, connection } = this.#request
    const parts = content[asked] as ItemOf<Q[K]>[]
    const allowed: unknown[] = []
    const judging = mapInTurns(parts, part => {
      const denial = check(part)
      if (denial === undefined) allowed.push(part)
      return denial
    })
    return judged.pass(connection, judging, denials => {
      if (allowed.length === parts.length) return this.handle()
      const only = { [asked]: allowed } as Partial<Q>
      const handling = allowed.length === 0 ? Promise.resolve(undefined) : this.handle(only)
      return handling.then(answer =>
        inTurns(this.#withRefusals(answer ?? this.emptyAnswer(), asked, answered, denials)),
      )
    })
  }

  *#withRefusals(
    answer: A,
    asked: keyof Q,
    answered: keyof A,
    denials: readonly (Denial | undefined)[],
  ): Walk<A> {
    const parts = this.#request.content[asked] as unknown[]
    const outcomes = answer[answered] as unknown[]
    const merged: unknown[] = []
    let taken = 0
    // The outcomes have the order of the request. There are fewer if it has repeated an item.
    for (const [i, denial] of denials.entries()) {
      if (denial !== undefined) {
        const refusal = yield* this.refusing(denial, { [asked]: [parts[i]] } as Partial<Q>)
        for (const outcome of refusal[answered] as unknown[]) merged.push(outcome)
      } else if (taken < outcomes.length) merged.push(outcomes[taken++])
      yield
    }
    return { ...answer, [answered]: merged.concat(outcomes.slice(taken)) }
  }
}
