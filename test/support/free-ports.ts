/**
 * Free TCP ports of the loopback. A port stays reserved until this process ends, because its server
 * may start late or restart, while other test files look for ports.
 *
 * The reservation is a UDP socket with the same number. It does not hinder a TCP server, and the
 * system releases it even if the process is killed.
 */
import { createSocket } from 'node:dgram'
import { createServer } from 'node:net'

/** Below those that systems give to outgoing connections: a node that is opened again finds its own. */
const PORT_LEAST = 10_000
const PORT_END = 32_000
const HOST = '127.0.0.1'

export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = PORT_LEAST + Math.floor(Math.random() * (PORT_END - PORT_LEAST))
    if (await take(port)) ports.push(port)
  }
  return ports
}

/** A port such that all ports at these distances from it are free. */
export async function freeBasePort(distances: readonly number[]): Promise<number> {
  const steps = [...new Set(distances)].filter(step => step !== 0)
  for (;;) {
    const [base] = await freePorts(1)
    if ((await Promise.all(steps.map(step => take(base + step)))).every(Boolean)) return base
  }
}

/** The reservation comes first, because the check occupies the port for a moment. */
async function take(port: number): Promise<boolean> {
  return (await reserve(port)) && (await isFree(port))
}

function reserve(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = createSocket('udp4').unref()
    socket.once('error', (error: NodeJS.ErrnoException) =>
      socket.close(() => (error.code === 'EADDRINUSE' ? resolve(false) : reject(error))),
    )
    socket.bind({ port, address: HOST, exclusive: true }, () => resolve(true))
  })
}

function isFree(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, HOST, () => server.close(() => resolve(true)))
  })
}
