/**
 * From a frame to its answer:
 *
 *   request   int16 api key | int16 version | int32 correlation id | nullable string client id |
 *             tagged fields in flexible versions | message
 *   answer    int32 size | int32 correlation id | tagged fields in flexible versions | message
 *
 * The answer of ApiVersions never has tagged fields before its message: a client that sends it does
 * not know the broker's versions yet.
 */
import { clock } from 'waymark/internal'
import type { RequestRoom } from '../network/request-room.ts'
import { APIS, type ApiName, type ResponseOf } from '../protocol/apis.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { Message } from '../protocol/schema.ts'
import { ProtocolError, STRING_BYTES_MAX, WireReader, WireWriter } from '../protocol/wire.ts'
import { apiVersions } from './api-versions.ts'
import type { BrokerContext, Client, Handler, Request } from './context.ts'
import { HANDLERS } from './handlers.ts'
import { guarded } from './rules/rules.ts'

const NAMES = new Map(
  Object.entries(APIS).map(([name, { request }]) => [request.api, name as ApiName]),
)

interface Origin extends Pick<Client, 'listener' | 'principal' | 'connectedAt' | 'isClosed'> {
  readonly remoteAddress: string
}

/** A class, because a literal with a getter gives each request a shape of its own in V8. */
class Sender implements Client {
  readonly version: number
  readonly clientId: string
  readonly host: string
  readonly room: RequestRoom | undefined
  readonly #connection: Origin

  constructor(
    version: number,
    clientId: string,
    connection: Origin,
    room: RequestRoom | undefined,
  ) {
    this.room = room
    this.version = version
    this.clientId = clientId
    this.host = connection.remoteAddress
    this.#connection = connection
  }

  get listener(): string {
    return this.#connection.listener
  }

  get principal(): string {
    return this.#connection.principal
  }

  get connectedAt(): number | undefined {
    return this.#connection.connectedAt
  }

  get isClosed(): boolean {
    return this.#connection.isClosed
  }
}

/** undefined: no answer is sent. */
export type Answering = Promise<ResponseOf<ApiName> | undefined>

/** Stands between a request and its handler, which `work` calls. */
export type Interceptor = (request: Request, work: () => Answering) => Answering

/** A request meets `outer` first. */
export function around(
  outer: Interceptor | undefined,
  inner: Interceptor | undefined,
): Interceptor | undefined {
  if (outer === undefined || inner === undefined) return outer ?? inner
  return (request, work) => outer(request, () => inner(request, work))
}

/**
 * @returns the whole answer; undefined: the client wants none
 * @throws ProtocolError when the frame is no request that this broker offers
 */
export function serveRequest(
  broker: BrokerContext,
  frame: Buffer,
  connection: Origin,
  intercept?: Interceptor,
  room?: RequestRoom,
): Promise<readonly Uint8Array[] | undefined> {
  const begunAt = clock.monotonicMs()
  const reader = new WireReader(frame)
  const key = reader.int16()
  const version = reader.int16()
  const correlationId = reader.int32()
  const name = NAMES.get(key)
  if (name === undefined) throw new ProtocolError(`there is no API ${key}`)
  const { request, response } = APIS[name]
  const [least, greatest] = request.versions
  if (version < least || version > greatest) {
    if (name !== 'ApiVersions') throw new ProtocolError(`${name} has no version ${version}`)
    // The client reads this answer as version 0, and asks again.
    const refusal = { ...apiVersions(), errorCode: ERROR.UNSUPPORTED_VERSION }
    broker.counts.addRequest(name, refusal.errorCode, begunAt)
    return Promise.resolve(encode(response, refusal, 0, correlationId, false).takeFrame())
  }
  const clientIdBytes = reader.int16()
  const clientId = clientIdBytes < 0 ? '' : reader.raw(clientIdBytes).toString()
  const isFlexible = request.isFlexible(version)
  if (isFlexible) skipTags(reader)
  if (room !== undefined) reader.elementsMax = room.elementsMax
  const content = request.read(reader, version)
  room?.onDecoded(reader.elementCount)
  const client = new Sender(version, clientId, connection, room)
  const { acls } = broker
  const handler = acls === undefined ? (HANDLERS[name] as Handler<ApiName>) : guarded(acls, name)
  const hasTags = isFlexible && name !== 'ApiVersions'
  const answering =
    intercept === undefined
      ? handler(broker, content, client)
      : intercept({ name, content, client }, () => handler(broker, content, client))
  return answering.then(
    result => {
      const isRefused = name === 'ApiVersions' && refusesVersion(result)
      const writer =
        result && encode(response, result, isRefused ? 0 : version, correlationId, hasTags)
      broker.counts.addRequest(name, writer?.errorCode ?? ERROR.NONE, begunAt)
      return writer?.takeFrame()
    },
    error => {
      const code = error instanceof KafkaError ? error.code : ERROR.UNKNOWN_SERVER_ERROR
      broker.counts.addRequest(name, code, begunAt)
      throw error
    },
  )
}

/** Clients read such an answer as version 0, whichever they have asked for. */
function refusesVersion(answer: Awaited<Answering>): boolean {
  return (answer as ResponseOf<'ApiVersions'> | undefined)?.errorCode === ERROR.UNSUPPORTED_VERSION
}

function encode(
  message: unknown,
  content: unknown,
  version: number,
  correlationId: number,
  hasTags: boolean,
): WireWriter {
  const writer = new WireWriter(STRING_BYTES_MAX)
  writer.int32(0)
  writer.int32(correlationId)
  if (hasTags) writer.varint(0)
  ;(message as Message<unknown>).write(writer, content, version)
  return writer
}

function skipTags(reader: WireReader): void {
  for (let left = reader.varint(); left > 0; left--) {
    reader.varint()
    reader.skip(reader.varint())
  }
}
