/** The connections to S3: direct or through a proxy, and with the authorities that they trust. */
import { readFile } from 'node:fs/promises'
import { Agent as HttpAgent, request as httpRequest, type RequestOptions } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { isIPv6, type Socket } from 'node:net'
import { connect, createSecureContext, type SecureContext } from 'node:tls'
import { clock } from '../../../clock.ts'
import type { S3Options } from '../../s3-options.ts'

type Trust = { secureContext?: SecureContext }

/**
 * The I/O pool's places limit the requests. A limit on sockets would let an upload wait behind
 * reads, and that wait would count as connecting.
 */
const POOL = { keepAlive: true, maxSockets: Number.POSITIVE_INFINITY }

/** @param connectMs how long a proxy may take to open a tunnel */
export async function agentsFor(
  { proxy, caFile }: S3Options,
  connectMs: number,
): Promise<{ httpAgent: HttpAgent; httpsAgent: HttpsAgent }> {
  const trust = caFile === undefined ? {} : await trustIn(caFile)
  const [httpAgent, httpsAgent] = [new HttpAgent(POOL), new HttpsAgent({ ...POOL, ...trust })]
  if (proxy !== undefined) {
    const open = (target: RequestOptions) => openTunnel(new URL(proxy), target, trust, connectMs)
    connectBy(httpAgent, open)
    connectBy(httpsAgent, async target =>
      connect({ ...(target as object), socket: await open(target) }),
    )
  }
  return { httpAgent, httpsAgent }
}

async function trustIn(caFile: string): Promise<Trust> {
  // Files that were joined may have a byte order mark each.
  const ca = (await readFile(caFile, 'utf8')).replaceAll('\ufeff', '')
  return { secureContext: createSecureContext({ ca }) }
}

function connectBy(agent: HttpAgent, open: (target: RequestOptions) => Promise<Socket>): void {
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
  trust: Trust,
  connectMs: number,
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
  const options = { method: 'CONNECT', path, headers, agent: false, servername, ...trust }
  const asking = (proxy.protocol === 'https:' ? httpsRequest : httpRequest)(proxy.origin, options)
  const giveUp = (): void => void asking.destroy(new Error(`no answer within ${connectMs} ms`))
  const timer = clock.setTimeout(giveUp, connectMs)
  return new Promise<Socket>((resolve, reject) => {
    asking.on('error', ({ message, code }: NodeJS.ErrnoException) => {
      const failure = new Error(`the proxy ${proxy.host} cannot be reached: ${message || code}`)
      reject(Object.assign(failure, { code }))
    })
    asking.once('connect', ({ statusCode = 0 }, socket) => {
      if (statusCode >= 200 && statusCode < 300) return resolve(socket.setNoDelay())
      socket.destroy()
      const failure = new Error(`the proxy ${proxy.host} has answered ${statusCode} for ${path}`)
      // A login or a rule of the proxy must be corrected; other answers may pass.
      if ([403, 407].includes(statusCode)) failure.name = 'ProxyRefusal'
      reject(failure)
    })
    asking.end()
  }).finally(() => clock.clear(timer))
}
