/**
 * The brokers of a cluster. They never connect to each other: each writes its address into the
 * registry, and the metastore tells which of its members are there.
 */
import { type Logger, type Metastore, MetastoreError } from 'waymark'
import { addressText } from 'waymark/internal'
import type { TopicRegistry } from '../topics/registry.ts'

export interface BrokerAddress {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

interface Member {
  readonly store: Metastore
  readonly topics: TopicRegistry
  readonly nodeId: number
  readonly advertised: { readonly host: string; readonly port: number }
  readonly logger: Logger
}

/** The brokers that clients can connect to, by their ids. This one is always among them. */
export function brokersOf({ store, topics, nodeId: own, advertised }: Member): BrokerAddress[] {
  const members = store.members()
  const connected = members.filter(({ isConnected }) => isConnected)
  // Without a majority this broker may be the one that is cut off. Its clients would forget the
  // brokers that it leaves out, and could ask nobody else.
  const listed = 2 * connected.length > members.length ? connected : members
  const others = listed.flatMap(({ nodeId }) => {
    const row = nodeId === own ? undefined : topics.nodes.get(nodeId)
    return row === undefined ? [] : [{ nodeId, host: row.host, port: row.port, rack: null }]
  })
  const all = [...others, { nodeId: own, host: advertised.host, port: advertised.port, rack: null }]
  return all.sort((a, b) => a.nodeId - b.nodeId)
}

/**
 * Tells the other brokers where clients reach this one.
 * @throws MetastoreError INVALID_REQUEST when a new broker has the address of one that runs; the
 *   errors of the metastore
 */
export async function register(member: Member): Promise<void> {
  const { store, topics, nodeId, advertised, logger } = member
  await topics.register(advertised, () => {
    const address = addressText(advertised)
    const twin = store.members().find(other => {
      const row = topics.nodes.get(other.nodeId)
      return other.nodeId !== nodeId && other.isConnected && row && addressText(row) === address
    })
    if (twin === undefined) return
    const message =
      `broker ${nodeId} would advertise ${address}, as broker ${twin.nodeId} does: ` +
      'set advertise to an address at which clients reach this broker'
    if (!topics.nodes.has(nodeId)) throw new MetastoreError('INVALID_REQUEST', message)
    // Two brokers that have swapped their addresses must not keep each other from starting.
    logger.warn({}, message)
  })
}
