/**
 * The request by which a member learns whether a peer uses its bucket, and not a copy of it
 * (docs/inside/formats.md). Only nodes whose hellos say that they compare buckets send it.
 *
 *   request   u8 question, 16 bytes UUID
 *   answer    u8 verdict
 */
import { ByteReader, ByteWriter } from '../bytes.ts'
import { corruption } from '../errors.ts'
import { formatUuid, UUID_BYTES, uuidBytes } from '../uuid.ts'

/** The kind of the request. */
export const BUCKET_PROOF = 13

/** On the wire: the position in this list. */
const QUESTIONS = [
  /** The UUID is the instance in the sender's claim. */
  'claim',
  /** It names a scratch object that the sender has just put. */
  'scratch',
  /** The sender's bucket still had that object when the answer was `missing`. */
  'refusal',
] as const

/** On the wire: the position in this list. */
const VERDICTS = [
  'same',
  'other',
  /** There is no verdict yet, and the connection carries nothing else. */
  'waiting',
  /** There is none, but a bucket has taken too long, so the connection is used. */
  'waived',
  /** The scratch object is not there. */
  'missing',
] as const
export type Verdict = (typeof VERDICTS)[number]

export interface Question {
  readonly about: (typeof QUESTIONS)[number]
  readonly id: string
}

export function encodeQuestion({ about, id }: Question): Uint8Array {
  return new ByteWriter(1 + UUID_BYTES).u8(QUESTIONS.indexOf(about)).raw(uuidBytes(id)).take()
}

/** @throws CORRUPTION */
export function decodeQuestion(bytes: Uint8Array): Question {
  const reader = new ByteReader(bytes, 'question about the bucket')
  return { about: named(QUESTIONS, reader.u8()), id: formatUuid(reader.raw(UUID_BYTES)) }
}

export function encodeVerdict(verdict: Verdict): Uint8Array {
  return Uint8Array.of(VERDICTS.indexOf(verdict))
}

/** @throws CORRUPTION */
export function decodeVerdict(bytes: Uint8Array): Verdict {
  return named(VERDICTS, new ByteReader(bytes, 'verdict on the bucket').u8())
}

function named<T>(names: readonly T[], number: number): T {
  if (number < names.length) return names[number]
  throw corruption(`${number} is no question or verdict about the bucket`)
}
