/** Tells the warnings that healthy procedures have always had from those that they must not get. */
import { type Logger, SILENT } from '../../src/main/base/logger.ts'

/** What a node of 0.11.0 may say when it or another starts or stops, or when the machine is busy. */
const USUAL = [
  /^a connection between members has failed \((unreachable|handshakeTimeout|closedEarly|silent|replaced|lost)\b/,
  // A node that stops while it dials.
  /^a connection between members has failed \(tls: it has closed\)/,
  /^the event loop of this node was blocked/,
  /^the round trip to node/,
  /^this node (makes no progress|is unhealthy|was paused or cut off again)/,
  /^libuv's threads are busy/,
  /^a torn write was truncated/,
  /^the other members could not be made voters yet/,
  // A call that the end of a tenure or of the node has interrupted.
  /\((CLOSED|UNAVAILABLE|INDETERMINATE)\b/,
]

/** On a busy machine, the last upload may miss its deadline. */
const USUAL_IN_REAL_TIME = [...USUAL, /^the bucket may lack the newest writes/]

/** A logger that keeps the unusual warnings and errors. */
export class Warnings implements Logger {
  readonly unusual: string[] = []
  readonly debug: Logger['debug'] = SILENT.debug
  readonly info: Logger['info'] = SILENT.info
  readonly #usual: readonly RegExp[]

  constructor(time: 'real' | 'virtual' = 'real') {
    this.#usual = time === 'real' ? USUAL_IN_REAL_TIME : USUAL
  }

  warn(details: object, message: string): void {
    const text = textOf(details, message)
    if (!this.#usual.some(pattern => pattern.test(text))) this.unusual.push(text)
  }

  error(details: object, message: string): void {
    this.unusual.push(textOf(details, message))
  }
}

function textOf(details: object, message: string): string {
  const {
    incident,
    why,
    err,
  }: { incident?: string; why?: string; err?: Error & { code?: string } } = details
  const cause = [incident, why, err?.code, err?.message].filter(Boolean).join(': ')
  return cause === '' ? message : `${message} (${cause})`
}
