/** Sends the requests of the calls for tests straight to the handlers: no fault meets them. */
import { NO_LOGIN } from '../network/identity.ts'
import { APIS, type RequestOf, type ResponseOf } from '../protocol/apis.ts'
import { nameOfError } from '../protocol/error-names.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { complete, type Sketch } from '../protocol/sketch.ts'
import type { Api } from '../requests/api.ts'
import type { BrokerContext, Client } from '../requests/context.ts'
import { API_TABLE } from '../requests/table.ts'

/** Versions that name topics, and one group. */
const VERSIONS = { Produce: 9, Fetch: 12, ListOffsets: 7, OffsetFetch: 7 } as const

export async function ask<N extends keyof typeof VERSIONS>(
  broker: BrokerContext,
  name: N,
  sketch: Sketch<RequestOf<N>>,
): Promise<ResponseOf<N>> {
  const version = VERSIONS[name]
  const client: Client = { ...NO_LOGIN, version, clientId: 'test', host: '', isClosed: false }
  const request = complete<RequestOf<N>>(APIS[name].request.fields, sketch)
  return (await (API_TABLE[name] as Api<N>).handle(broker, request, client)) as ResponseOf<N>
}

/** @param subject the partition or group that was asked for @throws KafkaError */
export function expectNoError({ errorCode }: { errorCode: number }, subject: string): void {
  if (errorCode === ERROR.NONE) return
  throw new KafkaError(errorCode as ErrorCode, `${subject} has the error ${nameOfError(errorCode)}`)
}
