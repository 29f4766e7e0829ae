/**
 * Tries once, over loopback, whether the undocumented parts of Node in direct-socket.ts still do
 * what they did. If not, sockets of that kind are read by copying.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import * as tls from 'node:tls'
import { clock } from 'waymark/internal'
import { COPIED_KINDS, readingInto, type SocketKind } from './direct-socket.ts'

const HOST = '127.0.0.1'
const TIMEOUT_MS = 5000
/** The bytes fill several rooms, and a part of the last. */
const SENT_BYTES = 250
const ROOM_BYTES = 100

const checks = new Map<SocketKind, Promise<void>>()

/** Never rejects. */
export function checkDirectReads(kind: SocketKind): Promise<void> {
  const check =
    checks.get(kind) ??
    readsRightly(kind, readingInto).then(isRight => {
      if (!isRight) COPIED_KINDS.add(kind)
    })
  checks.set(kind, check)
  return check
}

/** Whether a socket from `read` gets all bytes and then the end, and can answer. Never rejects. */
export async function readsRightly(kind: SocketKind, read: typeof readingInto): Promise<boolean> {
  const { server, event, dial } = kind === 'tls' ? tlsEnds() : plainEnds()
  const sockets: Socket[] = []
  const stop = new AbortController()
  const { signal } = stop
  const timer = clock.setTimeout(() => stop.abort(), TIMEOUT_MS)
  const own = (socket: Socket): Socket => {
    sockets.push(socket)
    return socket.on('error', () => stop.abort())
  }
  try {
    await once(server.on('connection', own).listen(0, HOST), 'listening', { signal })
    const client = own(dial((server.address() as AddressInfo).port))
    const [accepted] = await once(server, event, { signal })
    const [sent, received] = [randomBytes(SENT_BYTES), [] as Buffer[]]
    const socket = read(own(accepted), {
      room: () => Buffer.alloc(ROOM_BYTES),
      onRead(sizeBytes, room) {
        // A throw in Node's callback would end the process.
        if (Buffer.isBuffer(room) && Number.isInteger(sizeBytes)) {
          received.push(room.subarray(0, sizeBytes))
        } else stop.abort()
      },
    })
    own(socket).write('!')
    await once(client, 'data', { signal })
    client.end(sent)
    await once(socket, 'end', { signal })
    return sent.equals(Buffer.concat(received))
  } catch {
    // Copying is right on every Node, so the cause does not matter.
    return false
  } finally {
    clock.clear(timer)
    for (const socket of sockets) socket.destroy()
    server.close()
  }
}

interface Ends {
  readonly server: Server
  /** Gives a socket of the server that is ready. */
  readonly event: string
  dial(port: number): Socket
}

function plainEnds(): Ends {
  const server = createServer({ pauseOnConnect: true })
  return { server, event: 'connection', dial: port => connect(port, HOST) }
}

/** A shared key needs no certificate. */
function tlsEnds(): Ends {
  const psk = randomBytes(32)
  const client = {
    host: HOST,
    pskCallback: () => ({ psk, identity: 'check' }),
    checkServerIdentity: () => undefined,
  }
  const server = tls.createServer({ pskCallback: () => psk })
  return { server, event: 'secureConnection', dial: port => tls.connect({ ...client, port }) }
}
