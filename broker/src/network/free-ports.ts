/** Tries ports before they are used, and finds some for servers that need their addresses early. */
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { clock } from 'waymark/internal'

/** Below the ports that systems give out, so that no other socket gets one while it is unused. */
const PORTS = { from: 10_000, to: 32_768 } as const
const ATTEMPTS_MAX = 1000

interface Place {
  readonly host: string
  readonly port: number
}

/**
 * Tries an address without listening there: a program that waits for the port would be let in, and
 * cut off. Node binds without listening only for a connection, so one is made from that address.
 * @throws the error of the system that a server would get, for example EADDRINUSE
 */
export async function expectFree(place: Place): Promise<void> {
  // If the host cannot be listened on, the last line reports that, with the caller's port.
  const target = await listenAt({ host: place.host, port: 0 }).catch(() => undefined)
  const isBound = target !== undefined && (await canBind(place.port, target))
  if (target !== undefined) await once(target.close(), 'close')
  // A real listen gives the error that a server would get, or shows that the port is free.
  if (!isBound) await once((await listenAt(place)).close(), 'close')
}

async function listenAt({ host, port }: Place): Promise<Server> {
  const server = createServer(socket => socket.destroy())
  await once(server.listen(port, host), 'listening')
  return server
}

/** Binds the port at the address of `target`, for a connection that is given up at once. */
function canBind(localPort: number, target: Server): Promise<boolean> {
  const { address, port } = target.address() as AddressInfo
  const socket = connect({ host: address, port, localAddress: address, localPort })
  let isBound = true
  socket.on('error', (error: NodeJS.ErrnoException) => {
    isBound = error.syscall !== 'bind'
  })
  // Node binds before the next turn. A firewall could keep the connection itself waiting.
  clock.setImmediate(() => socket.destroy())
  return new Promise(resolve => socket.once('close', () => resolve(isBound)))
}

/** Different ports that nothing listens on at 127.0.0.1. @throws the error of the system */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>()
  for (let attempt = 1; ports.size < count; attempt++) {
    const port = randomInt(PORTS.from, PORTS.to)
    try {
      await expectFree({ host: '127.0.0.1', port })
      ports.add(port)
    } catch (error) {
      const isTaken = (error as NodeJS.ErrnoException).code === 'EADDRINUSE'
      if (!isTaken || attempt >= ATTEMPTS_MAX) throw error
    }
  }
  return [...ports]
}
