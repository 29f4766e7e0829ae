/** One request for an issuer's keys, bounded in time and size, on a connection of its own. */
import { once } from 'node:events'
import {
  type ClientRequest,
  Agent as HttpAgent,
  get as httpGet,
  type IncomingMessage,
} from 'node:http'
import { Agent as HttpsAgent, get as httpsGet } from 'node:https'
import { createSecureContext } from 'node:tls'
import { ConnectTimer, connectThrough, watchAttempts } from 'waymark/internal'
import { type KeySet, keySetOf, readBearerToken } from './key-files.ts'
import type { CheckedOAuth } from './options.ts'

/** Short, because a login may wait for two fetches. The name lookup does not count. */
const FETCH_MS = 4000
const BYTES_MAX = 1024 * 1024
const HEADERS = { accept: 'application/jwk-set+json, application/json', 'user-agent': 'waymark' }

/**
 * @param ca the authorities to trust; undefined: those of Node
 * @throws Error that has neither the URL, nor the token, nor a part of the answer
 */
export async function fetchKeySet(
  url: string,
  { jwksTokenFile, proxy }: CheckedOAuth,
  ca: string | undefined,
  signal: AbortSignal,
): Promise<KeySet> {
  const token = jwksTokenFile && readBearerToken(jwksTokenFile)
  const headers = { ...HEADERS, ...(token && { authorization: `Bearer ${token}` }) }
  const trust = ca === undefined ? {} : { secureContext: createSecureContext({ ca }) }
  const isSecure = url.startsWith('https:')
  const agent = isSecure ? new HttpsAgent(trust) : new HttpAgent()
  const ended = new AbortController()
  let giveUp: (error: unknown) => void = () => {}
  const failed = new Promise<never>((_, reject) => {
    giveUp = reject
  })
  const abort = (): void => giveUp(signal.reason)
  signal.addEventListener('abort', abort)
  const timer = new ConnectTimer(FETCH_MS, slowLookup =>
    giveUp(slowLookup ?? new Error(`the issuer has not responded within ${FETCH_MS} ms`)),
  )
  const dial = timer.dialOptions()
  if (proxy !== undefined) {
    connectThrough(agent, proxy, FETCH_MS, { ...trust, lookup: dial.lookup, signal: ended.signal })
  }
  let request: ClientRequest | undefined
  try {
    request = (isSecure ? httpsGet : httpGet)(url, { agent, headers, ...dial }).on('error', giveUp)
    request.once('socket', socket => watchAttempts(socket, new URL(url).hostname))
    const reading = once(request, 'response').then(([response]) => bodyOf(response))
    return keySetOf(await Promise.race([reading, failed]), "the issuer's response")
  } finally {
    timer.stop()
    signal.removeEventListener('abort', abort)
    request?.destroy()
    ended.abort()
  }
}

async function bodyOf(response: IncomingMessage): Promise<Buffer> {
  const { statusCode } = response
  if (statusCode !== 200) throw new Error(`the issuer has responded with status ${statusCode}`)
  const chunks: Buffer[] = []
  let sizeBytes = 0
  for await (const chunk of response) {
    sizeBytes += chunk.length
    if (sizeBytes > BYTES_MAX) throw new Error(`the issuer's response has over ${BYTES_MAX} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}
