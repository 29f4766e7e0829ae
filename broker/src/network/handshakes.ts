/**
 * The queue of TLS handshakes. Each costs the main thread milliseconds, and Raft is on that thread.
 * After an outage, thousands of clients connect at once.
 *
 * Invariants
 *  1. A handshake begins when its client has sent a hello, and in a turn of its own (turns.ts).
 *  2. Few handshakes are in progress, so their last steps, which take no turns, cannot pile up. One
 *     whose client is slow or silent soon stops counting, so it cannot hold up the queue.
 *  3. The wait in the queue does not count against a client's time limit.
 *  4. The queue has only open connections, so `connectionsMax` bounds it. A client that has gone
 *     costs no handshake.
 */
import { once } from 'node:events'
import { clock } from 'waymark/internal'
import { TURNS } from '../base/turns.ts'
import { LoginError, type Stranger } from './stranger.ts'

/** So at least 256 handshakes begin in a second, if the thread has the time. */
export const IN_PROGRESS_MAX = 32
const COUNTED_MS = 125
/** A client sends nothing but its hello before the broker responds. */
const HELLO_BYTES_MAX = 32 * 1024

export class Handshakes {
  #inProgress = 0
  /** In the order of arrival. */
  readonly #waiting = new Set<() => void>()

  /**
   * Resolves when the handshake may begin. The socket then has the hello to read.
   * @throws AbortError when the connection ends
   */
  async admit(stranger: Stranger): Promise<void> {
    const { socket, signal } = stranger
    await once(socket, 'readable', { signal })
    // A socket notices that its client has gone only when all its bytes are read.
    let hello: Buffer = Buffer.alloc(0)
    const take = (): void => {
      const part: Buffer | null = socket.read()
      if (part === null) return
      hello = Buffer.concat([hello, part])
      if (hello.length <= HELLO_BYTES_MAX) return
      stranger.refuse(new LoginError('tls', `a TLS hello has over ${HELLO_BYTES_MAX} bytes`))
    }
    socket.on('readable', take)
    take()
    try {
      await stranger.whileQueued(this.#turnOf(stranger))
    } finally {
      socket.off('readable', take)
    }
    socket.unshift(hello)
  }

  async #turnOf(stranger: Stranger): Promise<void> {
    const { signal } = stranger
    signal.throwIfAborted()
    if (this.#inProgress < IN_PROGRESS_MAX) this.#inProgress++
    else await this.#placeFor(signal)
    await TURNS.later()
    let isCounted = true
    const leave = (): void => {
      clock.clear(timer)
      if (isCounted) this.#passOn()
      isCounted = false
    }
    const timer = clock.setTimeout(leave, COUNTED_MS)
    stranger.onSecured = leave
    signal.addEventListener('abort', leave)
    if (signal.aborted) leave()
    signal.throwIfAborted()
  }

  #placeFor(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(resolve)
      signal.addEventListener('abort', () => {
        if (this.#waiting.delete(resolve)) reject(signal.reason)
      })
    })
  }

  #passOn(): void {
    const [next] = this.#waiting
    if (this.#waiting.delete(next)) next()
    else this.#inProgress--
  }
}
