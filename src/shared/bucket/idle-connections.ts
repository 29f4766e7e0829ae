/**
 * This thread's idle connections to the bucket. A NAT gateway or a firewall may forget all of them
 * at once without a reset. So when a request gets no response, its hedge or retry must not take a
 * connection that has been silent just as long. A connection that is in use is never closed here.
 */
import type { Agent } from 'node:http'
import type { Duplex } from 'node:stream'
import { clock } from '../clock.ts'

/** The hooks that Node documents for an agent. */
interface PoolHooks {
  keepSocketAlive(socket: Duplex): unknown
  reuseSocket(socket: Duplex, request: unknown): void
}

/** When each connection became idle, oldest first. */
const idleSince = new Map<Duplex, number>()

function forget(this: Duplex): void {
  idleSince.delete(this)
}

export function trackIdleConnections(agent: Agent): void {
  const { keepSocketAlive, reuseSocket } = agent as Agent & PoolHooks
  const hooks: PoolHooks = {
    keepSocketAlive(socket) {
      idleSince.set(socket.on('close', forget), clock.monotonicMs())
      return keepSocketAlive.call(agent, socket)
    },
    reuseSocket(socket, request) {
      idleSince.delete(socket.off('close', forget))
      reuseSocket.call(agent, socket, request)
    },
  }
  Object.assign(agent, hooks)
}

/** Closes the idle connections that have had no response after this monotonic time. */
export function closeIdleSince(atMs: number): void {
  for (const [socket, sinceMs] of idleSince) {
    if (sinceMs > atMs) return
    idleSince.delete(socket)
    socket.destroy()
  }
}
