/** Shared helpers for the tests of logins. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { inspect } from 'node:util'
import type { Logger } from 'waymark'
import type { Broker, SaslMechanism } from '../../src/index.ts'
import type { ApiName, RequestOf } from '../../src/protocol/apis.ts'
import { Scrape } from '../metrics/scrape.ts'
import { Peer } from '../network/peer.ts'
import { encode, messageOf } from '../protocol/contents.ts'
import { type Login, type Sasl, saltedPassword } from '../support/login.ts'
import { WireClient } from '../support/wire-client.ts'

export const MECHANISMS: readonly SaslMechanism[] = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512']
export const PASSWORD = 'correct hörse,='
export const USERS: Record<string, string> = { alice: PASSWORD }
export const REFUSED = /error 58: Authentication failed: Invalid username or password$/

export function sasl(
  mechanism: SaslMechanism = 'SCRAM-SHA-256',
  username = 'alice',
  password: string = PASSWORD,
): Sasl {
  return { mechanism, username, password }
}

export function logIn(
  address: string,
  { user, password, mechanism }: { user: string; password: string; mechanism?: SaslMechanism },
): Promise<WireClient> {
  return WireClient.connect(address, { sasl: sasl(mechanism, user, password) })
}

/** Resolves when the broker has served a request behind the login. */
export async function expectServed(address: string, login: Login): Promise<void> {
  using client = await WireClient.connect(address, login)
  await expectOpen(client)
}

export async function expectOpen(client: WireClient): Promise<void> {
  const { errorCode } = await client.call('ListGroups', 0, { statesFilter: [], typesFilter: [] })
  assert.equal(errorCode, 0)
}

export function peerOf(address: string): Promise<Peer> {
  return Peer.connect(Number(address.split(':')[1]))
}

/** A frame without its size. Only for versions without tagged fields. */
export function requestOf<N extends ApiName>(
  api: N,
  version: number,
  content: Partial<RequestOf<N>> = {},
): Buffer {
  const request = messageOf(api, version, 'request')
  const head = Buffer.alloc(10)
  head.writeInt16BE(request.message.api, 0)
  head.writeInt16BE(version, 2)
  return Buffer.concat([head, encode(request, content)])
}

/** @returns the error code of the answer */
export async function handshake(peer: Peer, mechanism: string, version = 1): Promise<number> {
  peer.send(requestOf('SaslHandshake', version, { mechanism }))
  return (await peer.read()).readInt16BE(4)
}

/** Resolves when the broker closes the connection without another answer. */
export async function expectEnd(peer: Peer): Promise<void> {
  await assert.rejects(peer.read(), /the connection has ended/)
}

/** The failed logins of each reason that has come since the call. */
export async function watchFailures(broker: Broker): Promise<() => Promise<object>> {
  const read = async (): Promise<Record<string, number>> =>
    (await Scrape.of(broker)).by('reason', 'failed_logins_total')
  const before = await read()
  return async () => {
    const added = Object.entries(await read()).map(([reason, n]) => [reason, n - before[reason]])
    return Object.fromEntries(added.filter(([, count]) => count !== 0))
  }
}

type Alterations = RequestOf<'AlterUserScramCredentials'>

export function deletionOf({ username, mechanism }: Sasl): Alterations['deletions'][number] {
  return { name: username, mechanism: mechanism === 'SCRAM-SHA-256' ? 1 : 2 }
}

export function upsertionOf(user: Sasl, iterations = 4096): Alterations['upsertions'][number] {
  const salt = randomBytes(20)
  const salted = saltedPassword(user, salt, iterations)
  return { ...deletionOf(user), iterations, salt, saltedPassword: salted }
}

/** @returns the error codes by the names of the users */
export async function alter(
  client: WireClient,
  { deletions = [], upsertions = [] }: Partial<Alterations>,
): Promise<Record<string, number>> {
  const { results } = await client.call('AlterUserScramCredentials', 0, { deletions, upsertions })
  return Object.fromEntries(results.map(({ user, errorCode }) => [user, errorCode]))
}

export async function storeUser(
  client: WireClient,
  user: Sasl,
  iterations?: number,
): Promise<void> {
  const upsertions = [upsertionOf(user, iterations)]
  assert.deepEqual(await alter(client, { upsertions }), { [user.username]: 0 })
}

/** A logger that adds each message to `lines`, with its details. */
export function loggerOf(lines: string[]): Logger {
  const add = (details: object, message: string): void => {
    lines.push(`${message} ${inspect(details, { depth: 9, breakLength: Infinity })}`)
  }
  return { debug: add, info: add, warn: add, error: add }
}
