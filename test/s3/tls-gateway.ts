/** A gateway that ends TLS in front of a bucket's server, and can damage what it passes on. */
import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import { type IncomingMessage, request as send } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { issue } from '../support/authority.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

export interface TlsGateway extends AsyncDisposable {
  /** These replace two of the server's own options. */
  readonly options: { readonly endpoint: string; readonly caFile: string }
  /** For each PUT, whether its body was 'signed' or 'unsigned'. */
  readonly puts: string[]
  /** So many of the next PUTs lose a bit. */
  damages: number
  resetsUnsigned: boolean
}

export function isUnsigned({ headers }: Pick<IncomingMessage, 'headers'>): boolean {
  return headers['x-amz-content-sha256'] === 'UNSIGNED-PAYLOAD'
}

export async function startTlsGateway(upstream: string): Promise<TlsGateway> {
  const { key, cert } = issue('gateway', { isAuthority: true })
  const directory = await temporaryDirectory()
  const caFile = join(directory, 'ca.pem')
  await writeFile(caFile, cert)
  const server = createServer({ key, cert, keepAliveTimeout: 0 }, async (request, response) => {
    const { method, headers, url } = request
    if (method === 'PUT') gateway.puts.push(isUnsigned(request) ? 'unsigned' : 'signed')
    if (gateway.resetsUnsigned && isUnsigned(request)) return void response.destroy()
    const body = await buffer(request).catch(() => undefined)
    if (body === undefined) return
    if (method === 'PUT' && gateway.damages > 0) {
      gateway.damages--
      body[body.length >> 1] ^= 1
    }
    send(upstream + url, { method, headers, agent: false }, answer => {
      answer.pipe(response.writeHead(answer.statusCode as number, answer.headers))
    })
      .on('error', () => response.destroy())
      .end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoint = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const gateway: TlsGateway = {
    ...{ options: { endpoint, caFile }, puts: [], damages: 0, resetsUnsigned: false },
    async [Symbol.asyncDispose]() {
      server.closeAllConnections()
      await once(server.close(), 'close')
      await rm(directory, { recursive: true })
    },
  }
  return gateway
}
