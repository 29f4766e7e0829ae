/** One request with its client's rights: the steps from which the rules of the APIs are made. */

import { spellingsOf } from '../../network/identity.ts'
import { APIS, type ApiName, type RequestOf, type ResponseOf } from '../../protocol/apis.ts'
import { ERROR, type ErrorCode } from '../../protocol/errors.ts'
import { complete } from '../../protocol/sketch.ts'
import { CLUSTER_NAME, nameIn, OPERATION, RESOURCE } from '../../security/acls/codes.ts'
import type { Rights } from '../../security/acls/rights.ts'
import type { BrokerContext, Client } from '../context.ts'
import { errorAnswer } from '../error-answers.ts'
import { HANDLERS } from '../handlers.ts'
import { NOT_ASKED } from '../metadata.ts'

const REFUSED_WITH: Readonly<Record<number, ErrorCode>> = {
  [RESOURCE.TOPIC]: ERROR.TOPIC_AUTHORIZATION_FAILED,
  [RESOURCE.GROUP]: ERROR.GROUP_AUTHORIZATION_FAILED,
  [RESOURCE.CLUSTER]: ERROR.CLUSTER_AUTHORIZATION_FAILED,
  [RESOURCE.TRANSACTIONAL_ID]: ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
}

export interface Denial {
  readonly errorCode: ErrorCode
  readonly errorMessage: string
}

/** Answers a request of the type Q with an answer of the type A, as far as its client may. */
export type Rule<Q, A> = (access: Access<Q, A>, request: Q) => Promise<A | undefined>
export type RuleOf<N extends ApiName> = Rule<RequestOf<N>, ResponseOf<N>>

type ListName<T> = { [K in keyof T]-?: T[K] extends readonly unknown[] ? K : never }[keyof T]
type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never

export class Access<Q, A> {
  readonly broker: BrokerContext
  readonly client: Client
  readonly rights: Rights
  readonly #api: ApiName
  readonly #request: Q

  constructor(broker: BrokerContext, client: Client, rights: Rights, api: ApiName, request: Q) {
    this.broker = broker
    this.client = client
    this.rights = rights
    this.#api = api
    this.#request = request
  }

  // ---------------------------------------------------------------- checks
  //
  // Each logs and returns the denial, or returns undefined if the client has the right.

  topic(operation: number, name: string): Denial | undefined {
    return this.#check(operation, RESOURCE.TOPIC, name)
  }

  group(operation: number, groupId: string): Denial | undefined {
    return this.#check(operation, RESOURCE.GROUP, groupId)
  }

  transactionalId(operation: number, id: string): Denial | undefined {
    return this.#check(operation, RESOURCE.TRANSACTIONAL_ID, id)
  }

  cluster(operation: number): Denial | undefined {
    return this.#check(operation, RESOURCE.CLUSTER, CLUSTER_NAME)
  }

  #check(operation: number, type: number, name: string): Denial | undefined {
    if (this.rights.may(operation, type, name)) return undefined
    const { client } = this
    const errorCode = REFUSED_WITH[type]
    const lack = `lacks ${nameIn(OPERATION, operation)} on the ${nameIn(RESOURCE, type)}`
    const logged = { errorCode, errorMessage: `${spellingsOf(client.principal)[0]} ${lack}` }
    this.broker.refusals.add(this.#api, client, logged, name)
    // Only the log has the name: the client may have sent a topic's id.
    return { errorCode, errorMessage: `the client ${lack}` }
  }

  // ---------------------------------------------------------------- rights that are not logged

  mayOnCluster(operation: number): boolean {
    return this.rights.may(operation, RESOURCE.CLUSTER, CLUSTER_NAME)
  }

  mayDescribe(type: number, name: string): boolean {
    return this.rights.may(OPERATION.DESCRIBE, type, name)
  }

  /** @param offered a handler's field of authorized operations @returns those of the client */
  operations(offered: number, type: number, name: string): number {
    return offered === NOT_ASKED ? offered : offered & this.rights.operationsOn(type, name)
  }

  /** As operations(). A client that may not describe the cluster is told none. */
  clusterOperations(offered: number): number {
    if (offered !== NOT_ASKED && !this.mayOnCluster(OPERATION.DESCRIBE)) return 0
    return this.operations(offered, RESOURCE.CLUSTER, CLUSTER_NAME)
  }

  // ---------------------------------------------------------------- answers

  /** Calls the handler. Only for Produce with acks 0 is its answer undefined. */
  handle(changes?: Partial<Q>): Promise<A> {
    const request = changes === undefined ? this.#request : { ...this.#request, ...changes }
    return HANDLERS[this.#api](this.broker, request as never, this.client) as Promise<A>
  }

  /** The answer that refuses the whole request. @param changes make it a part of the request */
  refusal(denial: Denial, changes?: Partial<Q>): A {
    const content = { ...this.#request, ...changes } as RequestOf<ApiName>
    const request = { name: this.#api, content, client: this.client }
    return (errorAnswer(this.broker, request, denial) as A | undefined) ?? this.emptyAnswer()
  }

  emptyAnswer(): A {
    return complete<object>(APIS[this.#api].response.fields, {}) as A
  }

  /** Refuses the whole request if there is a denial. Else it goes on; by default to the handler. */
  unless(denial: Denial | undefined, goOn?: () => Promise<A>): Promise<A> {
    if (denial !== undefined) return Promise.resolve(this.refusal(denial))
    return goOn === undefined ? this.handle() : goOn()
  }

  /**
   * Judges each item of a list by itself. The handler gets the allowed ones, and is called before
   * this returns: the requests of a connection keep their order.
   * @param asked the name of the list in the request @param answered that of its outcomes
   */
  inParts<K extends ListName<Q>>(
    asked: K,
    answered: ListName<A>,
    check: (part: ItemOf<Q[K]>) => Denial | undefined,
  ): Promise<A> {
    const parts = this.#request[asked] as ItemOf<Q[K]>[]
    const denials = parts.map(check)
    if (denials.every(denial => denial === undefined)) return this.handle()
    return this.#handleAllowed(asked, answered, parts, denials)
  }

  async #handleAllowed(
    asked: keyof Q,
    answered: keyof A,
    parts: readonly unknown[],
    denials: readonly (Denial | undefined)[],
  ): Promise<A> {
    const only = (some: unknown[]): Partial<Q> => ({ [asked]: some }) as Partial<Q>
    const allowed = parts.filter((_, i) => denials[i] === undefined)
    const handled = allowed.length === 0 ? undefined : await this.handle(only(allowed))
    const answer = handled ?? this.emptyAnswer()
    const outcomes = answer[answered] as unknown[]
    let taken = 0
    // The outcomes have the order of the request. There are fewer if it has repeated an item.
    const merged = denials.flatMap((denial, i) =>
      denial === undefined
        ? outcomes.slice(taken, ++taken)
        : (this.refusal(denial, only([parts[i]]))[answered] as unknown[]),
    )
    return { ...answer, [answered]: [...merged, ...outcomes.slice(taken)] }
  }
}
