/** Connections of HTTP and HTTPS through a proxy that takes CONNECT. */
import {
  type Agent,
  type ClientRequest,
  request as httpRequest,
  type RequestOptions,
} from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { isIPv6, type LookupFunction, type Socket } from 'node:net'
import { connect, type SecureContext } from 'node:tls'
import { ConnectLimit } from './connect-limit.ts'
import { ConnectTimer } from './connect-timer.ts'
import { watchAttempts } from './silent-addresses.ts'

export interface TunnelOptions {
  /** The authorities that sign the proxy's certificate. Default: those of Node. */
  readonly secureContext?: SecureContext
  /** Ends the tunnels that are still being opened. */
  readonly signal?: AbortSignal
  /** Resolves the proxy's name. Default: lookUp() of name-lookup.ts. */
  readonly lookup?: LookupFunction
}

/**
 * Makes the agent open each of its connections as a tunnel.
 * @param proxy its URL, maybe with a login @param connectMs how long it may take to open one
 */
export function connectThrough(
  agent: Agent,
  proxy: string,
  connectMs: number,
  options: TunnelOptions,
): void {
  const limit = new ConnectLimit(connectMs)
  const open = async (target: RequestOptions): Promise<Socket> => {
    const socket = await openTunnel(new URL(proxy), target, options, limit)
    return agent instanceof HttpsAgent ? connect({ ...(target as object), socket }) : socket
  }
  type Done = (error: Error | null, socket?: Socket) => void
  const createConnection = (target: RequestOptions, done: Done): void =>
    void open(target).then(socket => done(null, socket), done)
  Object.assign(agent, { createConnection })
}

/**
 * Asks the proxy for a tunnel, by CONNECT. The package https-proxy-agent does so without a time
 * limit, so a proxy that hangs would keep its connections for good.
 */
function openTunnel(
  proxy: URL,
  { host, port }: RequestOptions,
  { lookup, ...given }: TunnelOptions,
  limit: ConnectLimit,
): Promise<Socket> {
  const path = `${isIPv6(host ?? '') ? `[${host}]` : host}:${port}`
  const login = decodeURIComponent(`${proxy.username}:${proxy.password}`)
  const headers = {
    host: path,
    ...(login !== ':' && {
      'proxy-authorization': `Basic ${Buffer.from(login).toString('base64')}`,
    }),
  }
  // Node would check the proxy's certificate against the header Host.
  const servername = /^[\d.]+$|^\[/.test(proxy.hostname) ? '' : proxy.hostname
  const options = { method: 'CONNECT', path, headers, agent: false, servername, ...given }
  const request = proxy.protocol === 'https:' ? httpsRequest : httpRequest
  const connectMs = limit.ms
  let asking: ClientRequest
  const timer = new ConnectTimer(connectMs, slowLookup => {
    limit.raise()
    asking.destroy(slowLookup ?? new Error(`no response within ${connectMs} ms`))
  })
  return new Promise<Socket>((resolve, reject) => {
    asking = request(proxy.origin, { ...options, ...timer.dialOptions(lookup) })
    asking.once('socket', socket => watchAttempts(socket, proxy.hostname))
    asking.on('error', ({ message, code }: NodeJS.ErrnoException) => {
      const failure = new Error(`the proxy ${proxy.host} cannot be reached: ${message || code}`)
      reject(Object.assign(failure, { code }))
    })
    asking.once('connect', ({ statusCode = 0 }, socket) => {
      if (statusCode >= 200 && statusCode < 300) return resolve(socket.setNoDelay())
      socket.destroy()
      const failure = new Error(
        `the proxy ${proxy.host} has responded with ${statusCode} for ${path}`,
      )
      // A login or a rule of the proxy must be corrected; other answers may pass.
      if ([403, 407].includes(statusCode)) failure.name = 'ProxyRefusal'
      reject(failure)
    })
    asking.end()
  }).finally(() => timer.stop())
}
