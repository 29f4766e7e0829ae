/** The sizes of members of the consumer protocol, and the limits of their group. */
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { MEMBER_BYTES, MEMBERS_MAX } from '../members.ts'
import type { Consumer } from './member-rows.ts'

/** One write may have the rows of all members, and must fit into an entry of the log. */
const NAMES_BYTES_MAX = 8 * 1024 * 1024
/** About the memory of a string, besides its characters. */
const STRING_BYTES = 32

/** By the list of a member's names, which never changes: its memory, and its bytes in a row. */
const sizes = new WeakMap<readonly string[], { heldBytes: number; rowBytes: number }>()

function sizesOf({ topicNames }: Consumer): { heldBytes: number; rowBytes: number } {
  const known = sizes.get(topicNames)
  if (known !== undefined) return known
  const rowBytes = topicNames.reduce((sum, name) => sum + bytesOfName(name), 0)
  const counted = { heldBytes: bytesOfTexts(topicNames), rowBytes }
  sizes.set(topicNames, counted)
  return counted
}

function bytesOfTexts(texts: readonly string[]): number {
  return texts.reduce((sum, { length }) => sum + STRING_BYTES + length, 0)
}

/** About the memory of a member, without its partitions. */
export function bytesOf(member: Consumer): number {
  const texts = Object.values(member).filter(one => typeof one === 'string')
  return MEMBER_BYTES + bytesOfTexts(texts) + sizesOf(member).heldBytes
}

/** The bytes that a name takes in a row, with its length. */
export function bytesOfName(name: string): number {
  return 3 + Buffer.byteLength(name)
}

/** @throws KafkaError GROUP_MAX_SIZE_REACHED */
export function checkSize(members: readonly Consumer[]): void {
  if (members.length > MEMBERS_MAX) throw tooLarge(`${MEMBERS_MAX} members`)
  const namesBytes = members.reduce((sum, member) => sum + sizesOf(member).rowBytes, 0)
  if (namesBytes > NAMES_BYTES_MAX) throw tooLarge(`${NAMES_BYTES_MAX} bytes of names of topics`)
}

function tooLarge(limit: string): KafkaError {
  return new KafkaError(ERROR.GROUP_MAX_SIZE_REACHED, `a group has at most ${limit}`)
}
