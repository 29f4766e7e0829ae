/**
 * The members of a group: their sessions, and what their protocols have in common. A member whose
 * call waits for the group has no timer: it cannot send heartbeats.
 */

import { atOnce, type Walk } from '../base/in-slices.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import type {
  JoinGroupRequest,
  JoinGroupResponse,
  SyncGroupResponse,
} from '../protocol/messages/groups.ts'
import { commonTo, copyOf, Protocols } from './protocols.ts'
import { fenced, inconsistent, unknownMember } from './refusals.ts'
import type { GroupRow } from './rows.ts'
import { type Syncing, sharesOf } from './shares.ts'

/** Members, and ids that were given to clients that have not joined yet. */
export const MEMBERS_MAX = 1000
/** From this version of JoinGroup on, a new member gets its id first, and joins again with it. */
export const ID_FIRST_VERSION = 4
/** From this version of JoinGroup on, a leader can be told that there is nothing to share out. */
export const SKIP_ASSIGNMENT_VERSION = 9
/** A member id begins with so many characters of the client's id. */
const CLIENT_ID_SHOWN = 200
/** The memory of a group and of a member, besides their texts and bytes. */
export const GROUP_BYTES = 2048
export const MEMBER_BYTES = 1024
/** The message of an error has no room for more protocols. */
const PROTOCOLS_SHOWN = 500

/** What a group needs from outside. */
export interface GroupEnvironment {
  /** An empty group waits so long for further members. */
  readonly initialDelayMs: number
  /** The session timeouts that members may have. */
  readonly sessionMs: { readonly min: number; readonly max: number }
  /** Milliseconds since the epoch. */
  now(): number
  /** Calls back once, after so many milliseconds. @returns what prevents it */
  after(ms: number, callback: () => void): () => void
  uniqueId(): string
  /** Stores the group. */
  save(row: GroupRow): Promise<void>
  /** Called when a rebalance begins. */
  readonly onRebalance?: () => void
}

/** A JoinGroup request. Its protocols are copied beforehand if they are many. */
export type Joining = JoinGroupRequest & { readonly copied?: Protocols | undefined }

/** Who sends a JoinGroup request. */
export interface JoiningClient {
  /** Of the request. */
  readonly version: number
  readonly clientId: string
  readonly host: string
  readonly room?: { giveRequestBack(): void } | undefined
}

interface WaitingCall<T> {
  resolve(answer: T): void
  reject(error: KafkaError): void
}

export interface Member {
  readonly memberId: string
  /** Of a static member: its name, which stays when the client starts again. */
  readonly groupInstanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  sessionTimeoutMs: number
  /** It may take so long to join again. */
  rebalanceTimeoutMs: number
  protocols: Protocols
  assignment: Uint8Array
  /** Whether it has asked for its assignment in this generation. */
  hasSynced: boolean
  joining?: WaitingCall<JoinGroupResponse> | undefined
  syncing?: WaitingCall<SyncGroupResponse> | undefined
  /** Stops the timer that ends its session. */
  stopSession?: () => void
}

export type MemberName = Pick<Member, 'memberId' | 'groupInstanceId'>

/** The sender of a commit. One that is no member has a negative generation. */
export type Committer = MemberName & { readonly generationIdOrMemberEpoch: number }

export class Members {
  readonly #env: GroupEnvironment
  readonly #onSilent: () => void
  readonly #byId = new Map<string, Member>()
  readonly #byInstance = new Map<string, Member>()
  /** Ids that clients were told to join with, and what stops the timers that end them. */
  readonly #promisedIds = new Map<string, () => void>()

  /** @param onSilent is called when a member was removed because its session has ended */
  constructor(env: GroupEnvironment, onSilent: () => void) {
    this.#env = env
    this.#onSilent = onSilent
  }

  all(): Member[] {
    return [...this.#byId.values()]
  }

  /** About the memory of the group, with its members and promised ids. */
  get sizeBytes(): number {
    let sum = GROUP_BYTES + this.#promisedIds.size * MEMBER_BYTES
    for (const member of this.#byId.values())
      sum += bytesOf(member, member) + member.protocols.sizeBytes + member.assignment.length
    return sum
  }

  /** A leader stays while it is in the group. Then the member leads that has been there longest. */
  leaderAfter(leader: string | null): string | null {
    if (leader !== null && this.#byId.has(leader)) return leader
    return this.#byId.keys().next().value ?? null
  }

  /** Gives each member its share. One that the request does not name gets an empty one. */
  assign(request?: Syncing): void {
    const shares = request && atOnce(sharesOf(request))
    for (const member of this.all()) {
      member.assignment = copyOf(shares?.byMember.get(member.memberId) ?? Buffer.alloc(0))
    }
  }

  /** Ends the calls of SyncGroup that wait: with an error, or with an answer for each member. */
  endSyncs(outcome: KafkaError | ((member: Member) => SyncGroupResponse)): void {
    for (const member of this.all()) {
      const { syncing } = member
      if (syncing === undefined) continue
      member.syncing = undefined
      this.startSession(member)
      if (typeof outcome === 'function') syncing.resolve(outcome(member))
      else syncing.reject(outcome)
    }
  }

  /** The members and their subscriptions, from which the leader shares out the partitions. */
  forLeader(protocol: string | null): JoinGroupResponse['members'] {
    return this.all().map(member => ({
      memberId: member.memberId,
      groupInstanceId: member.groupInstanceId,
      metadata: member.protocols.metadataOf(protocol),
    }))
  }

  ofInstance(groupInstanceId: string | null): Member | undefined {
    return groupInstanceId === null ? undefined : this.#byInstance.get(groupInstanceId)
  }

  /** @throws KafkaError FENCED_INSTANCE_ID, UNKNOWN_MEMBER_ID */
  expect(name: MemberName): Member {
    const member = this.#named(name)
    if (member === undefined) throw unknownMember(name.memberId)
    if (member.memberId !== name.memberId) throw fenced(name)
    return member
  }

  #named({ memberId, groupInstanceId }: MemberName): Member | undefined {
    return groupInstanceId === null ? this.#byId.get(memberId) : this.ofInstance(groupInstanceId)
  }

  add(member: Member): void {
    this.#byId.set(member.memberId, member)
    if (member.groupInstanceId !== null) this.#byInstance.set(member.groupInstanceId, member)
    this.startSession(member)
  }

  /** @param error the answer to its waiting calls */
  remove(member: Member, error: KafkaError = unknownMember(member.memberId)): void {
    this.#byId.delete(member.memberId)
    if (member.groupInstanceId !== null) this.#byInstance.delete(member.groupInstanceId)
    member.stopSession?.()
    member.joining?.reject(error)
    member.syncing?.reject(error)
  }

  /**
   * Removes members and promised ids. A static member can be named by its instance id alone. The
   * walk sorts out the names that are refused; its last step judges and removes the others.
   * @returns for each name NONE, UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID
   */
  *leave(names: readonly MemberName[]): Walk<ErrorCode[]> {
    const codes: ErrorCode[] = []
    /** By member id: the index of the name that removes it. */
    const leaving = new Map<string, number>()
    for (const [i, name] of names.entries()) {
      const { memberId, code } = this.#leaver(name)
      codes.push(leaving.has(memberId) ? ERROR.UNKNOWN_MEMBER_ID : code)
      if (codes[i] === ERROR.NONE) leaving.set(memberId, i)
      yield
    }
    for (const i of leaving.values()) {
      const { memberId, code } = this.#leaver(names[i])
      codes[i] = code
      if (code !== ERROR.NONE) continue
      if (this.isPromised(memberId)) this.endPromise(memberId)
      else this.remove(this.#byId.get(memberId) as Member)
    }
    return codes
  }

  /** The id that a name stands for, or is fenced by, and the outcome of its leave. */
  #leaver({ memberId, groupInstanceId }: MemberName): { memberId: string; code: ErrorCode } {
    if (this.isPromised(memberId)) return { memberId, code: ERROR.NONE }
    const member = this.#named({ memberId, groupInstanceId })
    if (member === undefined) return { memberId, code: ERROR.UNKNOWN_MEMBER_ID }
    const isFenced = memberId !== '' && memberId !== member.memberId
    return { memberId: member.memberId, code: isFenced ? ERROR.FENCED_INSTANCE_ID : ERROR.NONE }
  }

  /** The session begins anew, unless a call of the member waits. */
  startSession(member: Member, silentMs = 0): void {
    member.stopSession?.()
    if (member.joining !== undefined || member.syncing !== undefined) return
    member.stopSession = this.#env.after(member.sessionTimeoutMs - silentMs, () => {
      this.remove(member)
      this.#onSilent()
    })
  }

  /** Shortens all sessions. @returns whether that has ended any */
  countSilence(silentMs: number): boolean {
    const all = this.all()
    for (const member of all) {
      if (silentMs < member.sessionTimeoutMs) this.startSession(member, silentMs)
      else this.remove(member)
    }
    return this.#byId.size < all.length
  }

  /** The longest time that a member may take to join again. */
  get rebalanceTimeoutMs(): number {
    return Math.max(0, ...this.all().map(({ rebalanceTimeoutMs }) => rebalanceTimeoutMs))
  }

  /** @throws KafkaError INVALID_SESSION_TIMEOUT */
  checkSession({ sessionTimeoutMs }: JoinGroupRequest): void {
    const { min, max } = this.#env.sessionMs
    if (sessionTimeoutMs >= min && sessionTimeoutMs <= max) return
    const message = `the session timeout must be ${min} to ${max} ms, not ${sessionTimeoutMs}`
    throw new KafkaError(ERROR.INVALID_SESSION_TIMEOUT, message)
  }

  // ---------------------------------------------------------------- ids

  newId(client: JoiningClient, groupInstanceId: string | null): string {
    const name = (groupInstanceId ?? client.clientId).slice(0, CLIENT_ID_SHOWN)
    // Half of a surrogate pair would come back from the client as another character.
    return `${name.replace(/[\ud800-\udbff]$/, '')}-${this.#env.uniqueId()}`
  }

  /** An id with which the client has to join in time. @param onEnd is called if it does not */
  promiseId(
    client: JoiningClient,
    { sessionTimeoutMs }: JoinGroupRequest,
    onEnd: () => void,
  ): string {
    const memberId = this.newId(client, null)
    const end = (): void => {
      this.#promisedIds.delete(memberId)
      onEnd()
    }
    this.#promisedIds.set(memberId, this.#env.after(sessionTimeoutMs, end))
    return memberId
  }

  get promisedIds(): string[] {
    return [...this.#promisedIds.keys()]
  }

  get hasPromises(): boolean {
    return this.#promisedIds.size > 0
  }

  isPromised(memberId: string): boolean {
    return this.#promisedIds.has(memberId)
  }

  endPromise(memberId: string): void {
    this.#promisedIds.get(memberId)?.()
    this.#promisedIds.delete(memberId)
  }

  /** @throws KafkaError GROUP_MAX_SIZE_REACHED */
  checkSize(): void {
    if (this.#byId.size + this.#promisedIds.size < MEMBERS_MAX) return
    const message = `a group has at most ${MEMBERS_MAX} members`
    throw new KafkaError(ERROR.GROUP_MAX_SIZE_REACHED, message)
  }

  // ---------------------------------------------------------------- protocols

  /**
   * A member needs a protocol that all members have. As in Kafka, its own former ones count too.
   * @param groupType the protocol type of the group; undefined: the group is empty
   * @throws KafkaError INCONSISTENT_GROUP_PROTOCOL
   */
  checkProtocols({ protocolType, protocols }: JoinGroupRequest, groupType?: string): void {
    const hasType = groupType === undefined ? protocolType !== '' : protocolType === groupType
    if (hasType && protocols.some(commonTo(this.#protocols()))) return
    const names = protocols.slice(0, PROTOCOLS_SHOWN).map(({ name }) => name)
    throw inconsistent(`${protocolType} ${names.join(', ')}`)
  }

  /** Each member votes for the protocol that it prefers among those that all support. */
  electProtocol(): string {
    const all = this.#protocols()
    const isCommon = commonTo(all)
    const votes = new Map<string, number>()
    for (const { list } of all) {
      const { name } = list.find(isCommon) as Protocols['list'][number]
      votes.set(name, (votes.get(name) ?? 0) + 1)
    }
    const [[elected]] = [...votes].sort(([, a], [, b]) => b - a)
    return elected
  }

  #protocols(): Protocols[] {
    return this.all().map(({ protocols }) => protocols)
  }
}

/** What a member can change when it joins again. */
export function settingsOf(
  request: Joining,
): Pick<Member, 'sessionTimeoutMs' | 'rebalanceTimeoutMs' | 'protocols'> {
  const { sessionTimeoutMs, rebalanceTimeoutMs } = request
  const protocols = request.copied ?? atOnce(Protocols.of(request.protocols))
  // Version 0 has only one timeout.
  const ownTimeoutMs = rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : sessionTimeoutMs
  return { sessionTimeoutMs, rebalanceTimeoutMs: ownTimeoutMs, protocols }
}

/** About the memory of a member without its protocols and its assignment. */
export function bytesOf(
  { groupInstanceId }: Pick<Member, 'groupInstanceId'>,
  { clientId }: Pick<Member, 'clientId'>,
): number {
  return MEMBER_BYTES + clientId.length + (groupInstanceId?.length ?? 0)
}

export function storedMember(member: Member, protocol: string | null): GroupRow['members'][number] {
  const { memberId, groupInstanceId, clientId, clientHost, assignment } = member
  const { sessionTimeoutMs, rebalanceTimeoutMs } = member
  return {
    memberId,
    groupInstanceId,
    clientId,
    clientHost,
    sessionTimeoutMs,
    rebalanceTimeoutMs,
    metadata: member.protocols.metadataOf(protocol),
    assignment,
  }
}

/** The reverse of storedMember(). */
export function memberOf(
  { metadata, ...stored }: GroupRow['members'][number],
  protocol: string | null,
): Member {
  const protocols = atOnce(Protocols.of([{ name: protocol ?? '', metadata }]))
  return { ...stored, protocols, hasSynced: true }
}
