/** All that the broker knows of one of Kafka's APIs, besides its schemas. No field is optional. */
import type { ApiName, RequestOf, ResponseOf } from '../protocol/apis.ts'
import type { Access } from './access.ts'
import type { Answerer, Answering, Step } from './request.ts'

export interface Api<N extends ApiName, Q = RequestOf<N>, A = ResponseOf<N>>
  extends Answerer<Q, A> {
  /**
   * With the option `acls` this runs in place of `handle`, and calls it for what the client may do,
   * as in Apache Kafka (docs/broker/security.md). 'open': no right is needed, not even a login.
   */
  readonly rights: ((access: Access<Q, A>, request: Q) => Answering<A>) | 'open'
  /** Faults choose requests by the topics and groups that they name. Absent: it never names one. */
  readonly subjects: {
    topic?(request: Q): readonly NamedTopic[] | null
    group?(request: Q): readonly string[]
  }
  /** The steps that it needs on some brokers. null: none. */
  readonly steps: {
    /** On a read replica. An API that changes records, topics or configs has refuseWrite(). */
    readonly onReplica: Step<Q, A> | null
    /** In a cluster, where the broker's copy of the topics may be old: in-cluster.ts. */
    readonly inCluster: Step<Q, A> | null
  }
}

/** Kafka's requests have the name in `name` or in `topic`. An id counts before it. */
type NamedTopic = Readonly<{ name?: string | null; topic?: string; topicId?: string }>

export const NO_STEPS = { onReplica: null, inCluster: null } as const
