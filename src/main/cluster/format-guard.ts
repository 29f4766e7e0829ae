/**
 * Keeps newer data from an older node that is not a member, and so does not hold the data format.
 *
 * Invariant: a member serves such a node only if the node reads every format that this member's
 * claim allows. The format that the member knows is not enough: another member may have raised it a
 * moment ago, and have replicated new rows to this one.
 */
import { MetastoreError } from '../../codec/errors.ts'
import type { IncomingRequest } from '../net/context.ts'
import { MEMBER_REQUEST } from './member-requests.ts'
import type { Members } from './members.ts'

const { members, leaders, ping, trial, report, change } = MEMBER_REQUEST
/** These carry no rows. An older node needs them to become a member while the format is held. */
const WITHOUT_ROWS: readonly number[] = [members, leaders, ping, trial, report, change]

/** @throws NEWER_FORMAT unless the sender may get a response */
export function expectReadable({ context, lists }: Members, { peer, kind }: IncomingRequest): void {
  const { dataFormat, transport, nodeId } = context
  if (dataFormat === undefined) return
  const supported = transport.callers?.get(peer)?.dataFormatMax
  const found = WITHOUT_ROWS.includes(kind) ? dataFormat.current : dataFormat.ceiling
  if (supported === undefined || supported >= found || lists.has(peer)) return
  const [cause, remedy] =
    dataFormat.current > supported
      ? [`the cluster has data format ${dataFormat.current}`, '']
      : [
          `node ${nodeId} allows data format ${found}`,
          `, or run all members with dataFormatMax: ${supported}`,
        ]
  const message = `${cause}, and node ${peer} reads at most ${supported}: upgrade it${remedy}`
  const details = { format: 'data format', found, supported }
  throw new MetastoreError('NEWER_FORMAT', message, { details })
}
