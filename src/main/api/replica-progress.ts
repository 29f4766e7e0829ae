/** How far the replicas of a shard are, for callers that serve reads from followers. */
import { checkBytes } from '../base/checks.ts'
import { HANDICAP } from '../health/health.ts'
import type { Engine } from '../node/engine.ts'
import type { CallLimits } from '../threads/call-limits.ts'

const NOTE_BYTES_MAX = 1024
/** How long a voter may take for the committed entries. A broker's fetch may wait this long. */
const IN_SYNC_WAIT_MS = 250

/** Metastore.waitForSequence(). */
export async function sequenceReached(
  engine: Engine,
  shard: number,
  sequence: number,
  limits: CallLimits | undefined,
): Promise<number> {
  const replica = engine.clusterShards[shard]
  replica.expectReplica()
  const { local } = replica
  const { progress } = local
  limits?.whenEnded(() => progress.forget(limits))
  while (local.visibleSequence < sequence) {
    limits?.expectGoing()
    // The entry that has ended the last wait may have removed this node.
    replica.expectReplica()
    await progress.reached(progress.index + 1, limits ?? replica)
  }
  return local.visibleSequence
}

/** Metastore.catchUp(). */
export async function caughtUp(engine: Engine, shard: number): Promise<void> {
  engine.clusterShards[shard].expectReplica()
  await engine.clusterNode.members?.reads.confirmed(shard)
}

/** Metastore.setReplicaNote(). */
export function setNote(engine: Engine, shard: number, note: Uint8Array): void {
  const own = Uint8Array.from(checkBytes(note, 'note', NOTE_BYTES_MAX))
  engine.clusterNode.members?.notes.set(shard, own)
}

/** Metastore.replicaNoteOf(). */
export async function noteOf(
  engine: Engine,
  shard: number,
  member: number,
): Promise<Uint8Array | undefined> {
  const { nodeId, node, leadership } = engine.clusterNode
  if (!engine.clusterShards[shard].local.isLeading) return undefined
  if (member === nodeId) return new Uint8Array(0)
  if (!node.status(shard).configuration.voters.includes(member)) return undefined
  const readiness = await leadership.readinessInStep(shard, member, IN_SYNC_WAIT_MS)
  if (readiness === undefined || readiness.handicap >= HANDICAP.bucket) return undefined
  return readiness.note ?? new Uint8Array(0)
}
