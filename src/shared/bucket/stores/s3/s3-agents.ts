/** The connections to S3: direct or through a proxy, and with the authorities that they trust. */
import { readFile } from 'node:fs/promises'
import { Agent as HttpAgent } from 'node:http'
import { Agent as HttpsAgent } from 'node:https'
import type { Socket } from 'node:net'
import { createSecureContext, type SecureContext } from 'node:tls'
import { ConnectLimit } from '../../../system/connect-limit.ts'
import { ConnectTimer } from '../../../system/connect-timer.ts'
import { watchAttempts } from '../../../system/silent-addresses.ts'
import { connectThrough } from '../../../system/tunnel.ts'
import { trackIdleConnections } from '../../idle-connections.ts'
import type { S3Options } from '../../s3-options.ts'

type Trust = { secureContext?: SecureContext }

/**
 * The I/O pool's places limit the requests. A limit on sockets would let an upload wait behind
 * reads, and that wait would count as connecting.
 */
const POOL = { keepAlive: true, maxSockets: Number.POSITIVE_INFINITY }

/** @param connectMs how long a connection or a tunnel may take to open, after the name lookup */
export async function agentsFor(
  { proxy, caFile }: S3Options,
  connectMs: number,
): Promise<{ httpAgent: HttpAgent; httpsAgent: HttpsAgent }> {
  const trust = caFile === undefined ? {} : await trustIn(caFile)
  const [httpAgent, httpsAgent] = [new HttpAgent(POOL), new HttpsAgent({ ...POOL, ...trust })]
  for (const agent of [httpAgent, httpsAgent]) {
    trackIdleConnections(agent)
    if (proxy === undefined) connectDirectly(agent, connectMs)
    else connectThrough(agent, proxy, connectMs, trust)
  }
  return { httpAgent, httpsAgent }
}

/** Limits the time to connect. The SDK's `connectionTimeout` would count the name lookup too. */
function connectDirectly(agent: HttpAgent, connectMs: number): void {
  type Create = (target: { host: string; port?: number }, done: unknown) => Socket
  const create = (agent as unknown as { createConnection: Create }).createConnection.bind(agent)
  const limit = new ConnectLimit(connectMs)
  const createConnection: Create = (target, done) => {
    const { ms } = limit
    let socket: Socket | undefined
    const timer = new ConnectTimer(ms, slowLookup => {
      limit.raise()
      const text = `no connection to ${target.host}:${target.port} within ${ms} ms`
      socket?.destroy(slowLookup ?? Object.assign(new Error(text), { code: 'ETIMEDOUT' }))
    })
    socket = create({ ...target, ...timer.dialOptions() }, done)
    watchAttempts(socket, target.host)
    return socket.once('connect', () => timer.stop()).once('close', () => timer.stop())
  }
  Object.assign(agent, { createConnection })
}

async function trustIn(caFile: string): Promise<Trust> {
  // Files that were joined may have a byte order mark each.
  const ca = (await readFile(caFile, 'utf8')).replaceAll('\ufeff', '')
  return { secureContext: createSecureContext({ ca }) }
}
