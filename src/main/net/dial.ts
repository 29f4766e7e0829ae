/** One attempt to connect to a member, up to its hello. */
import type { Socket } from 'node:net'
import { ConnectTimer } from '../../shared/system/connect-timer.ts'
import { LookupError } from '../../shared/system/name-lookup.ts'
import type { NetContext } from './context.ts'
import { exchangeHellos, type Greeted, type Refused } from './handshake.ts'
import { addressText, type PeerAddress } from './options.ts'
import { tlsRefusal } from './sockets.ts'

/** A member with the socket for its frames, or the reason of a failure. */
type Dialled = (Greeted & { readonly socket: Socket }) | Refused

/**
 * Calls `settle` once: with the member, whose socket is paused then, or with the reason of the
 * failure. Destroy the returned socket to end the attempt.
 * @param settle also gets the error of the name lookup, if that is the reason
 */
export function dialMember(
  context: Pick<NetContext, 'sockets' | 'clock' | 'limits' | 'identity'>,
  peer: number,
  address: PeerAddress,
  settle: (greeting: Dialled, failedLookup?: LookupError) => void,
): Socket {
  const { sockets, clock, identity } = context
  const { handshakeTimeoutMs } = context.limits
  const place = `node ${peer} at ${addressText(address)}`
  let isReached = false
  let isSettled = false
  const finish = (greeting: Greeted | Refused, failedLookup?: LookupError): void => {
    if (isSettled) return
    isSettled = true
    timer.stop()
    if ('refusal' in greeting) {
      socket.destroy()
      settle(greeting, failedLookup)
    } else settle({ ...greeting, socket })
  }
  const fail = (refusal: Refused['refusal'], why: string): void => {
    finish({ refusal: isReached ? refusal : 'unreachable', why: `${place} ${why}` })
  }
  const failLookup = (error: LookupError): void => {
    finish({ refusal: 'unreachable', why: `${place} cannot be reached: ${error.message}` }, error)
  }
  const onTimeout = (slowLookup?: LookupError): void => {
    if (slowLookup !== undefined) failLookup(slowLookup)
    else fail('handshakeTimeout', `did not respond within ${handshakeTimeoutMs} ms`)
  }
  const timer = new ConnectTimer(handshakeTimeoutMs, onTimeout, clock.after.bind(clock))
  const watch = (layer: Socket): Socket =>
    layer
      .on('error', (error: NodeJS.ErrnoException) => {
        if (error instanceof LookupError) failLookup(error)
        else if (isReached && sockets.isSecure) finish(tlsRefusal(error, `node ${peer}`))
        else fail('closedEarly', `cannot be reached: ${error.message || error.code}`)
      })
      .once('close', () => fail('closedEarly', 'closed the connection during the handshake'))
  const onReady = (): void => exchangeHellos(socket, identity, peer, finish)
  /** The innermost layer so far. */
  let socket: Socket = sockets.dial(address, timer.dialOptions(), onReady, inner => {
    socket = watch(inner)
  })
  return watch(socket).once('connect', () => {
    isReached = true
  })
}
