/** One attempt to connect to a member, up to its hello. */
import type { Socket } from 'node:net'
import { ConnectTimer } from '../../shared/system/connect-timer.ts'
import { LookupError } from '../../shared/system/name-lookup.ts'
import type { NetContext } from './context.ts'
import { exchangeHellos, type Greeting, type Refused } from './handshake.ts'
import { addressText, type PeerAddress } from './options.ts'
import { tlsRefusal } from './sockets.ts'

/**
 * Calls `settle` once: with the member, whose socket is paused then, or with the reason of the
 * failure. Destroy the returned socket to end the attempt.
 * @param settle also gets the error of the name lookup, if that is the reason
 */
export function dialMember(
  context: Pick<NetContext, 'sockets' | 'clock' | 'limits' | 'identity'>,
  peer: number,
  address: PeerAddress,
  settle: (greeting: Greeting, failedLookup?: LookupError) => void,
): Socket {
  const { sockets, clock, identity } = context
  const { handshakeTimeoutMs } = context.limits
  const place = `node ${peer} at ${addressText(address)}`
  let isReached = false
  let isSettled = false
  const finish = (greeting: Greeting, failedLookup?: LookupError): void => {
    if (isSettled) return
    isSettled = true
    timer.stop()
    if ('refusal' in greeting) socket.destroy()
    settle(greeting, failedLookup)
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
  const socket = sockets.dial(address, timer.dialOptions(), () =>
    exchangeHellos(socket, identity, peer, finish),
  )
  socket.once('connect', () => {
    isReached = true
  })
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (error instanceof LookupError) failLookup(error)
    else if (isReached && sockets.isSecure) finish(tlsRefusal(error, `node ${peer}`))
    else fail('closedEarly', `cannot be reached: ${error.message || error.code}`)
  })
  socket.once('close', () => fail('closedEarly', 'closed the connection during the handshake'))
  return socket
}
