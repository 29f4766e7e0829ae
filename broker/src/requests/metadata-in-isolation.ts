/**
 * The Metadata of an isolated broker (cluster/isolation.ts) names no leaders, and kafkajs would ask
 * the same broker again for about 20 seconds. A closed connection sends every client to another.
 * But a new connection gets one response, because its client may not know the other brokers yet.
 */
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import type { Step } from './request.ts'

type MetadataStep = Step<RequestOf<'Metadata'>, ResponseOf<'Metadata'>>

/** The connections that an isolated broker has told about topics. */
const toldOnce = new WeakSet<object>()

export const metadataInIsolation: MetadataStep = async (request, next) => {
  const { broker, client, connection, content } = request
  const { leadership } = broker
  // The list of brokers alone is as good as that of any other broker.
  if (content.topics?.length === 0 && client.version > 0) return await next()
  const mustLeave = (): boolean => {
    const since = leadership.isolatedSince
    if (since === undefined) return false
    return toldOnce.has(connection) || (client.connectedAt ?? since) < since
  }
  const answer = mustLeave() ? undefined : await next()
  // The broker may have become isolated during its wait for the registry.
  if (mustLeave()) return void connection.close()
  if (leadership.isolatedSince !== undefined) toldOnce.add(connection)
  return answer
}
