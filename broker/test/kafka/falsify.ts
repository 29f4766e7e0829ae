/** Builds differences into answers on purpose, to see that the test finds them. */
import { isStruct, MESSAGES } from './names.ts'

/** Greater numbers are times, in milliseconds since 1970. */
const TIME_MIN = 1e12

export interface Forgery {
  /** Without indexes: 'topics.partitions.offset'. */
  readonly field: string
  readonly answer: unknown
}

/** Copies of an answer in each of which one field is wrong, or one list lacks an item. */
export function* forgeries(value: unknown, field = ''): Generator<Forgery> {
  if (Array.isArray(value)) {
    for (const [i, item] of value.entries()) {
      yield { field: `${field}[]`, answer: value.toSpliced(i, 1) }
      for (const inner of forgeries(item, field)) {
        yield { field: inner.field, answer: value.with(i, inner.answer) }
      }
    }
  } else if (isStruct(value)) {
    for (const [name, item] of Object.entries(value)) {
      if (MESSAGES.includes(name)) continue
      for (const inner of forgeries(item, field === '' ? name : `${field}.${name}`)) {
        yield { field: inner.field, answer: { ...value, [name]: inner.answer } }
      }
    }
  } else if (value !== undefined && value !== null) {
    yield { field, answer: falsified(value) }
  }
}

function falsified(value: unknown): unknown {
  if (typeof value === 'boolean') return !value
  // A time must leave the present, whose moments all count as the same.
  if (typeof value === 'number') return value + (value > TIME_MIN ? 10_000_000 : 1000)
  if (typeof value === 'string') return `${value}?`
  const bytes = Buffer.from(value as Uint8Array)
  if (bytes.length === 0) return Buffer.from('?')
  bytes[bytes.length - 1] ^= 1
  return bytes
}
