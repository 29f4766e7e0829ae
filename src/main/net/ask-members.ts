/** Before it opens, a node may ask whether the others have a cluster, or whether it runs twice. */
import { FINGERPRINT_BYTES } from '../../codec/bucket/cluster-file.ts'
import { SYSTEM_CLOCK } from './clock.ts'
import { dialMember } from './dial.ts'
import { hasSameId } from './handshake.ts'
import type { Refusal } from './incidents.ts'
import { networkLimitMs } from './network-limit.ts'
import { type Member, type PeerAddress, TRANSPORT_LIMITS } from './options.ts'
import { type Security, Sockets } from './sockets.ts'

/** How long a member may take to answer. If no process listens there, the attempt fails at once. */
const ANSWER_MS = 2000

/** Refusals that only a member gives. Others may come from another program at its address. */
const OF_MEMBERS: readonly Refusal[] = ['cluster', 'history', 'node', 'secret', 'version']

/**
 * Connects to the other members. Each that has a cluster refuses a node that has none.
 * @returns the first refusal; undefined: no member has refused
 */
export async function askMembers(
  options: Security & { readonly electionTimeoutMs?: number },
  nodeId: number,
  members: ReadonlyMap<number, PeerAddress>,
): Promise<string | undefined> {
  const context = {
    sockets: await Sockets.open(options),
    clock: SYSTEM_CLOCK,
    limits: { ...TRANSPORT_LIMITS, handshakeTimeoutMs: networkLimitMs(ANSWER_MS, options) },
    identity: {
      clusterId: options.clusterId,
      fingerprint: new Uint8Array(FINGERPRINT_BYTES),
      nodeId,
    },
  }
  const answers = await Promise.all(
    [...members].map(
      ([member, address]) =>
        new Promise<string | undefined>(resolve => {
          dialMember(context, member, address, greeting => {
            const isMember = 'refusal' in greeting && OF_MEMBERS.includes(greeting.refusal)
            resolve(isMember ? greeting.why : undefined)
          })
        }),
    ),
  )
  await context.sockets.allClosed()
  return answers.find(answer => answer !== undefined)
}

/** Whether a node of this cluster with the member's id listens at the member's address. */
export async function isNodeRunning(
  options: Parameters<typeof askMembers>[0],
  { nodeId, host, port }: Member,
): Promise<boolean> {
  const answer = await askMembers(options, nodeId, new Map([[nodeId, { host, port }]]))
  return answer === hasSameId(nodeId)
}
