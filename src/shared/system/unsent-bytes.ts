/** Asks Linux how much of what was written to a socket has not reached the other end yet. */
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'

/** The table that is being read, by path: sockets that ask at the same time share it. */
const reading = new Map<string, Promise<string>>()

/** undefined on other systems, and while the socket is not connected. */
export async function unsentBytes(socket: Socket | undefined): Promise<number | undefined> {
  return (await sendingOf(socket))?.queued
}

/** TCP's timeouts since the other end last acknowledged data. undefined as for unsentBytes(). */
export async function unansweredRetransmits(socket: Socket): Promise<number | undefined> {
  return (await sendingOf(socket))?.retransmits
}

async function sendingOf(
  socket: Socket | undefined,
): Promise<{ queued: number; retransmits: number } | undefined> {
  if (socket?.localPort === undefined || socket.remotePort === undefined) return undefined
  const [local, remote] = [socket.localPort, socket.remotePort].map(port =>
    port.toString(16).padStart(4, '0'),
  )
  const table = await readTable(socket.remoteFamily === 'IPv6' ? '/proc/net/tcp6' : '/proc/net/tcp')
  // A row has the local address and port, the remote ones, the state (01: connected), the queues,
  // the timer, and the retransmissions.
  const row = new RegExp(`:${local} \\w+:${remote} 01 (\\w+):\\w+ \\S+ (\\w+)`, 'i').exec(table)
  if (row === null) return undefined
  return { queued: Number.parseInt(row[1], 16), retransmits: Number.parseInt(row[2], 16) }
}

function readTable(path: string): Promise<string> {
  const table =
    reading.get(path) ??
    readFile(path, 'latin1')
      .catch(() => '')
      .finally(() => reading.delete(path))
  reading.set(path, table)
  return table
}
