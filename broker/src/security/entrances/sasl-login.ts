/**
 * The frames of a connection's first login: ApiVersions, SaslHandshake, and then the tokens of the
 * mechanism. After version 1 of the handshake they come in SaslAuthenticate, and after version 0 as
 * bare frames.
 *
 * Invariant: no other request is decoded, and each frame is answered before the next one is read.
 */
import { clock } from 'waymark/internal'
import { LoginError, type Stranger } from '../../network/stranger.ts'
import { APIS } from '../../protocol/apis.ts'
import { WireWriter } from '../../protocol/wire.ts'
import type { Step } from '../../requests/request.ts'
import {
  AUTHENTICATE,
  HANDSHAKE,
  type LoggedIn,
  SaslDialog,
  type SaslSettings,
} from './sasl-dialog.ts'

/** A login takes at most five, with one ApiVersions that is too new. */
const FRAMES_MAX = 8
const API_VERSIONS = APIS.ApiVersions.request.api

export type Answer = readonly Uint8Array[] | undefined

/**
 * @param serve as serveRequest()
 * @throws LoginError, ProtocolError; AbortError when the connection ends
 */
export async function logIn(
  stranger: Stranger,
  settings: SaslSettings,
  serve: (frame: Buffer, login: Step) => Promise<Answer>,
): Promise<LoggedIn> {
  // At `connectionsMax`, a client that has failed or waits for the issuer makes room for others.
  const dialog = new SaslDialog(settings, {
    signal: stranger.signal,
    isClosed: () => stranger.isClosed,
    onWait() {
      stranger.waitsSince ??= clock.monotonicMs()
    },
    onFailure(error) {
      stranger.fail(error)
      stranger.waitsSince = Number.NEGATIVE_INFINITY
    },
  })
  for (let count = 0; count < FRAMES_MAX; count++) {
    const frame = await stranger.read()
    stranger.waitsSince = undefined
    const isBare = dialog.chosen?.isBare
    if (!isBare) expectDue(frame, dialog)
    const answer = isBare ? bare(await dialog.replyTo(frame)) : await serve(frame, dialog.step)
    stranger.waitsSince = clock.monotonicMs()
    if (answer !== undefined) await stranger.write(answer)
    if (dialog.outcome instanceof LoginError) throw dialog.outcome
    if (dialog.outcome !== undefined) return dialog.outcome
  }
  throw new LoginError('protocol', `the client has not authenticated within ${FRAMES_MAX} requests`)
}

function expectDue(frame: Buffer, { chosen }: SaslDialog): void {
  const due = chosen === undefined ? [API_VERSIONS, HANDSHAKE] : [AUTHENTICATE]
  if (frame.length >= 2 && due.includes(frame.readInt16BE())) return
  throw new LoginError('protocol', 'the client has sent another request before authenticating')
}

/** A bare frame has no place for an error, so a failure gets no answer. */
function bare(reply: Uint8Array | undefined): Answer {
  if (reply === undefined) return undefined
  const writer = new WireWriter()
  writer.int32(reply.length)
  writer.raw(reply)
  return writer.take()
}
