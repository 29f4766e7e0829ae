/**
 * This thread's idle connections to the bucket. A NAT gateway or a firewall may forget all of them
 * at once without a reset. So when a request gets no response, its hedge or retry must not take a
 * connection that has been silent just as long.
 */
import type { Agent } from 'node:http'
import type { Socket } from 'node:net'
import { clock } from '../clock.ts'
import { ReuseCheck } from './reuse-check.ts'

/** The hooks that Node documents for an agent. */
interface PoolHooks {
  keepSocketAlive(socket: Socket): unknown
  reuseSocket(socket: Socket, request: unknown): void
}

/** When each connection became idle, oldest first. */
const idleSince = new Map<Socket, number>()
/** The latest check of each pooled connection; undefined before its first reuse. */
const checks = new WeakMap<Socket, ReuseCheck | undefined>()

function forget(this: Socket): void {
  idleSince.delete(this)
  checks.get(this)?.stop()
}

export function trackIdleConnections(agent: Agent): void {
  const { keepSocketAlive, reuseSocket } = agent as Agent & PoolHooks
  const hooks: PoolHooks = {
    keepSocketAlive(socket) {
      if (checks.has(socket)) checks.get(socket)?.stop()
      else checks.set(socket.once('close', forget), undefined)
      idleSince.set(socket, clock.monotonicMs())
      return keepSocketAlive.call(agent, socket)
    },
    reuseSocket(socket, request) {
      idleSince.delete(socket)
      checks.set(socket, new ReuseCheck(socket))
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
