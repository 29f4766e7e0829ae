/** What the handlers of requests work with. */
import type { Logger, Metastore } from 'waymark'
import type { Leadership } from '../cluster/leadership.ts'
import type { GroupCoordinator } from '../groups/coordinator.ts'
import type { Logs } from '../log/logs.ts'
import type { CheckedOptions } from '../options.ts'
import type { ApiName, RequestOf, ResponseOf } from '../protocol/apis.ts'
import type { ProducerIds } from '../topics/producer-ids.ts'
import type { TopicRegistry } from '../topics/registry.ts'
import type { RefusalLog } from './refusal-log.ts'

export interface BrokerContext {
  readonly store: Metastore
  /** The broker's node id, in Kafka and in the metastore. */
  readonly nodeId: number
  readonly clusterId: string
  /** Where clients reach this broker. */
  readonly advertised: { readonly host: string; readonly port: number }
  readonly options: CheckedOptions
  readonly leadership: Leadership
  readonly topics: TopicRegistry
  readonly producerIds: ProducerIds
  readonly logs: Logs
  readonly groups: GroupCoordinator
  readonly logger: Logger
  readonly refusals: RefusalLog
}

/** The sender of a request, and its connection. */
export interface Client {
  /** Of the API, as the request has it. */
  readonly version: number
  readonly clientId: string
  readonly host: string
  /** The connection is gone: the answer is not needed any more. */
  readonly isClosed: boolean
}

/**
 * Answers one kind of request. undefined: the client wants no answer.
 * An error that it throws is a defect of the broker: it is logged, and closes the connection.
 */
export type Handler<N extends ApiName> = (
  broker: BrokerContext,
  request: RequestOf<N>,
  client: Client,
) => Promise<ResponseOf<N> | undefined>
