/** One request on its way through the steps of serve.ts, and the answer that refuses it. */
import type { Walk } from '../base/in-slices.ts'
import { APIS, type ApiName, type RequestOf, type ResponseOf } from '../protocol/apis.ts'
import { ERROR_FIELDS } from '../protocol/schema.ts'
import { complete, completing, type LazySketch, lazyMap, type Sketch } from '../protocol/sketch.ts'
import type { BrokerContext, Client } from './context.ts'

/** In a field of authorized operations: the client has not asked for them. */
export const NOT_ASKED: number = -(2 ** 31)

/** Spread it into any part of a refusal: fields that the answer lacks are dropped. */
export interface Failure {
  readonly errorCode: number
  readonly errorMessage: string
}

/** The two ways to answer a request of the type Q with an answer of the type A. */
export interface Answerer<Q, A> {
  /**
   * Does the work, and knows nothing of rights. undefined: the client wants no answer.
   * An error that it throws is logged, and closes the connection.
   */
  handle(broker: BrokerContext, request: Q, client: Client): Promise<A | undefined>
  /**
   * Gives one error to all that the request asks for. Missing fields get their defaults. Lists that
   * grow with the request come from lazyMap().
   */
  refuse(request: Q, failure: Failure, client: Client, broker: BrokerContext): LazySketch<A>
}

export interface Request<Q = RequestOf<ApiName>, A = ResponseOf<ApiName>> {
  readonly name: ApiName
  readonly api: Answerer<Q, A>
  readonly content: Q
  readonly broker: BrokerContext
  readonly client: Client
  readonly connection: { close(): void }
}

/** undefined: no answer is sent. */
export type Answering<A = ResponseOf<ApiName>> = Promise<A | undefined>

/** Answers a request itself, or calls `next`: the further steps, and then the handler. */
export type Step<Q = RequestOf<ApiName>, A = ResponseOf<ApiName>> = (
  request: Request<Q, A>,
  next: () => Answering<A>,
) => Answering<A>

export function completeAnswer<N extends ApiName>(
  name: N,
  sketch: Sketch<ResponseOf<N>>,
): ResponseOf<N> {
  return complete(APIS[name].response.fields, sketch)
}

/** @returns undefined: the answer has no field for an error, as for Metadata of no topic */
export function* refusing<Q, A>(request: Request<Q, A>, failure: Failure): Walk<A | undefined> {
  const { api, content, client, broker } = request
  // A list may come from a generator, which can be walked only once: each walk gets its own sketch.
  const sketch = (): LazySketch<A> => api.refuse(content, failure, client, broker)
  if (!(yield* hasCode(sketch()))) return undefined
  return yield* completing<A>(APIS[request.name].response.fields, sketch())
}

function* hasCode(value: unknown): Walk<boolean> {
  if (typeof value !== 'object' || value === null) return false
  if (ERROR_FIELDS.some(name => name in value)) return true
  const parts = Symbol.iterator in value ? (value as Iterable<unknown>) : Object.values(value)
  for (const part of parts) {
    if (yield* hasCode(part)) return true
    yield
  }
  return false
}

/** The topics of a refusal in which all partitions have one outcome. */
export function inEachPartition<T>(
  topics: readonly { name: string; partitions: readonly { partitionIndex: number }[] }[],
  outcome: T,
): Iterable<{ name: string; partitions: Iterable<{ partitionIndex: number } & T> }> {
  return lazyMap(topics, ({ name, partitions }) => ({
    name,
    partitions: lazyMap(partitions, ({ partitionIndex }) => ({ partitionIndex, ...outcome })),
  }))
}
