/**
 * The members of a group of the consumer protocol, and which partitions they hold.
 *
 * Invariant: a partition is assigned to, or being revoked from, at most one member.
 */
import type { Walk } from '../../base/in-slices.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { ConsumerHeartbeat } from '../../protocol/messages/consumer-groups.ts'
import { fenced, unknownMember } from '../refusals.ts'
import { EPOCH } from './heartbeats.ts'
import type { Consumer, Share } from './member-rows.ts'
import { areEqual, costOf, forEachPartition, PartitionMap } from './partition-map.ts'

export class Roster {
  readonly #byId = new Map<string, Consumer>()
  readonly #byInstance = new Map<string, Consumer>()
  readonly #held = new PartitionMap()

  get size(): number {
    return this.#byId.size
  }

  all(): Consumer[] {
    return [...this.#byId.values()]
  }

  get(memberId: string): Consumer | undefined {
    return this.#byId.get(memberId)
  }

  /** Adds a member, or replaces the one of that id. */
  put(member: Consumer): void {
    const old = this.#byId.get(member.memberId)
    if (old?.assigned !== member.assigned || old.revoking !== member.revoking) {
      if (old !== undefined) this.#release(old)
      forEachPartition([...member.assigned, ...member.revoking], (topicId, partition) => {
        if (this.#held.has(topicId, partition)) {
          throw new Error(`two members hold partition ${partition} of ${topicId}`)
        }
        this.#held.set(topicId, partition)
      })
    }
    if (old !== undefined && old.instanceId !== null) this.#byInstance.delete(old.instanceId)
    if (member.instanceId !== null) this.#byInstance.set(member.instanceId, member)
    this.#byId.set(member.memberId, member)
  }

  remove(member: Consumer): void {
    this.#release(member)
    if (member.instanceId !== null) this.#byInstance.delete(member.instanceId)
    this.#byId.delete(member.memberId)
  }

  #release({ assigned, revoking }: Consumer): void {
    forEachPartition([...assigned, ...revoking], (id, number) => this.#held.delete(id, number))
  }

  // ---------------------------------------------------------------- the sender of a heartbeat

  /**
   * The member that a join continues: the sender itself, or the static member that it succeeds.
   * @throws KafkaError UNRELEASED_INSTANCE_ID
   */
  findJoining({ memberId, instanceId }: ConsumerHeartbeat): Consumer | undefined {
    const own = this.#byId.get(memberId)
    const instance = instanceId === null ? undefined : this.#byInstance.get(instanceId)
    if (instance === undefined || instance === own) return own
    if (instance.epoch === EPOCH.AWAY && own === undefined) return instance
    const message = `the member ${instance.memberId} still has the instance id ${instanceId}`
    throw new KafkaError(ERROR.UNRELEASED_INSTANCE_ID, message)
  }

  /** @throws KafkaError UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID */
  expect(memberId: string, instanceId: string | null = null): Consumer {
    const member = instanceId === null ? this.#byId.get(memberId) : this.#byInstance.get(instanceId)
    if (member === undefined) throw unknownMember(memberId)
    if (member.memberId !== memberId) throw fenced({ groupInstanceId: instanceId })
    return member
  }

  /**
   * A member that has missed an answer may have the epoch before, if it owns no other's partition.
   * A heartbeat without a list of partitions passes: the member's last report still holds.
   * @throws KafkaError FENCED_MEMBER_EPOCH, and the errors of expect()
   */
  expectCurrent(request: ConsumerHeartbeat): Consumer {
    const { memberEpoch, topicPartitions: owned } = request
    const member = this.expect(request.memberId, request.instanceId)
    if (memberEpoch === member.epoch) return member
    const isPrevious = memberEpoch === member.previousEpoch && memberEpoch < member.epoch
    if (isPrevious && new PartitionMap(member.assigned).hasAll(owned ?? [])) return member
    const message = `the member has the epoch ${member.epoch}, not ${memberEpoch}; join again`
    throw new KafkaError(ERROR.FENCED_MEMBER_EPOCH, message)
  }

  // ---------------------------------------------------------------- towards the target

  /**
   * The member after its next step. It first gives up what is outside its target. Only then does it
   * get the target's epoch, and those partitions of the target that no other member holds.
   * @param owned the partitions that it says it has; null: it does not say
   * @returns `member` if it has to wait
   */
  *advance(member: Consumer, epoch: number, owned: readonly Share[] | null): Walk<Consumer> {
    const cost = costOf(member.target) + costOf(member.assigned) + costOf(member.revoking)
    yield cost
    const ownsAny = (shares: readonly Share[]): boolean =>
      shares.length > 0 && (owned === null || new PartitionMap(shares).hasAny(owned))
    if (ownsAny(member.revoking)) return member
    const target = new PartitionMap(member.target)
    yield cost
    const [kept, lost] = [new PartitionMap(member.assigned), new PartitionMap()]
    yield cost
    forEachPartition(member.assigned, (topicId, partition) => {
      if (target.has(topicId, partition)) return
      lost.set(topicId, partition, kept.get(topicId, partition))
      kept.delete(topicId, partition)
    })
    yield cost
    const revoking = lost.holdings()
    const mustRevoke = ownsAny(revoking)
    yield cost
    if (mustRevoke) return { ...member, assigned: kept.holdings(), revoking }
    // The target may have changed again, and have a partition that was just given up.
    const revoked = new PartitionMap(member.revoking)
    forEachPartition(member.target, (topicId, partition) => {
      const isFree = !this.#held.has(topicId, partition) || revoked.has(topicId, partition)
      if (isFree) kept.set(topicId, partition, epoch)
    })
    yield cost
    const assigned = kept.holdings()
    yield cost
    const isSame = member.epoch === epoch && areEqual(assigned, member.assigned)
    return isSame ? member : { ...member, epoch, assigned, revoking: [] }
  }
}
