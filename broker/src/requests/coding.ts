/**
 * Decodes requests and encodes answers. A message with many elements takes several steps of the
 * main thread (base/turns.ts), and only then is the result a promise.
 */
import { clock } from 'waymark/internal'
import { ifRoom } from '../base/effort.ts'
import { TURNS } from '../base/turns.ts'
import { type InSteps, type Steps, structCodec } from '../protocol/codecs.ts'
import type { Message } from '../protocol/schema.ts'
import { STRING_BYTES_MAX, type WireReader, WireWriter } from '../protocol/wire.ts'

export const ELEMENTS_AT_ONCE = 4096
/** The broker knows no tagged field of a header. */
const HEADER_TAGS = structCodec([], true)

export interface Coded<T> {
  readonly result: T
  /** The main thread's time for its steps, if it has taken several. */
  readonly busyMs?: number
}

export interface AnswerHead {
  readonly version: number
  readonly correlationId: number
  readonly hasTags: boolean
}

/**
 * @param hasTags the reader is before the tagged fields of the request's header
 * @throws ProtocolError
 */
export function decode<T>(
  message: Message<T>,
  reader: WireReader,
  version: number,
  hasTags = false,
): Coded<T> | Promise<Coded<T>> {
  const { at } = reader
  reader.workMax = ELEMENTS_AT_ONCE
  const decoded = ifRoom(() => {
    if (hasTags) HEADER_TAGS.read(reader)
    return message.read(reader, version)
  })
  if (decoded !== undefined) return decoded
  Object.assign(reader, { at, elementCount: 0, work: 0, workMax: Number.POSITIVE_INFINITY })
  return runSteps(readInSteps(message, reader, version, hasTags))
}

function* readInSteps<T>(
  message: Message<T>,
  reader: WireReader,
  version: number,
  hasTags: boolean,
): Steps<T> {
  if (hasTags) yield* (HEADER_TAGS.inSteps as InSteps<unknown>).read(reader)
  return yield* message.readInSteps(reader, version)
}

export function encode<T>(
  message: Message<T>,
  content: T,
  head: AnswerHead,
): Coded<WireWriter> | Promise<Coded<WireWriter>> {
  const encoded = ifRoom(() => {
    const writer = writerFor(head)
    writer.workMax = ELEMENTS_AT_ONCE
    message.write(writer, content, head.version)
    return writer
  })
  if (encoded !== undefined) return encoded
  const result = writerFor(head)
  const steps = message.writeInSteps(result, content, head.version)
  return runSteps(steps).then(({ busyMs }) => ({ result, busyMs }))
}

function writerFor({ correlationId, hasTags }: AnswerHead): WireWriter {
  const writer = new WireWriter(STRING_BYTES_MAX)
  writer.int32(0)
  writer.int32(correlationId)
  if (hasTags) writer.varint(0)
  return writer
}

async function runSteps<T>(steps: Steps<T>): Promise<Required<Coded<T>>> {
  for (let busyMs = 0; ; ) {
    await TURNS.later()
    const begunAt = clock.monotonicMs()
    let next = steps.next()
    while (!next.done && TURNS.hasTime()) next = steps.next()
    busyMs += clock.monotonicMs() - begunAt
    if (next.done) return { result: next.value, busyMs }
  }
}
