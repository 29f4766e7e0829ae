/**
 * An attached thread's line to the store's owner: a channel that only the two have, and a socket
 * that tells each of them when the other has gone (sharing/door.ts).
 */
import { randomUUID } from 'node:crypto'
import { BroadcastChannel } from 'node:worker_threads'
import { invalidRequest, MetastoreError } from '../../codec/errors.ts'
import { VERSION } from '../../codec/versions.ts'
import { clock, microtask } from '../../shared/clock.ts'
import { afterDelivery, expectPolling, pollChannel } from '../../shared/system/channels.ts'
import { Doorbell } from '../../shared/threads/doorbell.ts'
import { show } from '../base/show.ts'
import {
  channelName,
  type OwnerCalls,
  type OwnerMessage,
  type SharedStore,
  type StoreKind,
  type ThreadMessage,
  unpackError,
  type View,
  type Welcome,
} from '../sharing/messages.ts'
import { SeatWords } from '../sharing/seat-words.ts'
import { OWN_ATTACHMENTS } from '../sharing/sharing.ts'
import { unanswered } from '../threads/calls.ts'
import { OwnerSocket } from './owner-socket.ts'

/** How long a synchronous call blocks its thread for the owner. */
const BLOCK_MS = 5000

type Name = keyof OwnerCalls
type Result<N extends Name> = Awaited<ReturnType<OwnerCalls[N]>>

interface Asked {
  readonly isWrite: boolean
  readonly resolve: (result: never) => void
  readonly reject: (error: MetastoreError) => void
}

/** It is called inside receive(), which a read may call: it must make no call of the store. */
export interface Listener {
  welcome(welcome: Welcome): void
  view(view: View): void
  watched(message: Extract<OwnerMessage, { watch: number }>): void
  /** @param isFailure false: the store was closed */
  end(error: MetastoreError, isFailure: boolean): void
}

export class OwnerLine {
  readonly #hello: string
  readonly #channel: BroadcastChannel
  readonly #socket: OwnerSocket
  readonly #listener: Listener
  #seat: { readonly words: SeatWords; readonly doorbell: Doorbell } | undefined
  #received = 0
  #outbox: ThreadMessage[] = []
  readonly #asked = new Map<number, Asked>()
  #lastId = 0
  /** Reasons to keep the thread running. */
  #awaited = 0
  #end: MetastoreError | undefined

  /** @throws INVALID_REQUEST for a value that is no result of share() of this kind of store */
  constructor(shared: SharedStore, kind: StoreKind, listener: Listener) {
    checkShared(shared, kind)
    this.#listener = listener
    this.#hello = shared.secret + randomUUID()
    this.#channel = new BroadcastChannel(channelName(this.#hello))
    this.#channel.onmessage = ({ data }) => this.#take(data as OwnerMessage[])
    this.#channel.unref()
    this.#socket = new OwnerSocket(shared.path, this.#hello, (isGone, cause) =>
      afterDelivery(() => {
        this.receive()
        if (this.#end === undefined) listener.end(lostOwner(kind, !this.#seat, isGone, cause), true)
      }),
    )
  }

  get isIdle(): boolean {
    return this.#asked.size === 0
  }

  /** Counts what keeps the thread running. */
  keepAwake(isAwaited: boolean): void {
    this.#awaited += isAwaited ? 1 : -1
    if (this.#end !== undefined) return
    if (this.#awaited === 0) this.#channel.unref()
    else if (isAwaited && this.#awaited === 1) this.#channel.ref()
  }

  /** Calls of a turn go together, in their order. Arrays must have a buffer of their own. */
  call<N extends Name>(name: N, ...args: Parameters<OwnerCalls[N]>): Promise<Result<N>> {
    return new Promise((resolve, reject) => this.#ask(name, args, resolve, reject))
  }

  /** As call(), but blocks the thread. @throws UNAVAILABLE when the owner takes too long */
  callSync<N extends Name>(name: N, ...args: Parameters<OwnerCalls[N]>): void {
    expectPolling('INVALID_REQUEST', `call ${name}() on the thread that opened the store`)
    let outcome: { error?: MetastoreError } | undefined
    const settle = (error?: MetastoreError): void => {
      outcome = error === undefined ? {} : { error }
    }
    this.#ask(name, args, () => settle(), settle)
    this.blockUntil(() => outcome !== undefined)
    if (outcome?.error !== undefined) throw outcome.error
  }

  /** A call without an answer. It is posted at once. */
  tell<N extends Name>(name: N, ...args: Parameters<OwnerCalls[N]>): void {
    this.#outbox.push([0, name, ...args])
    this.#post()
  }

  #ask(name: Name, args: unknown[], resolve: Asked['resolve'], reject: Asked['reject']): void {
    if (this.#end !== undefined) throw this.#end
    this.#asked.set(++this.#lastId, { isWrite: name === 'write', resolve, reject })
    this.keepAwake(true)
    if (this.#outbox.push([this.#lastId, name, ...args]) === 1) microtask(() => this.#post())
  }

  #post(): void {
    const messages = this.#outbox
    this.#outbox = []
    if (messages.length > 0 && this.#end === undefined) this.#channel.postMessage(messages)
  }

  /** @throws UNAVAILABLE when the owner takes too long; why the line has ended */
  blockUntil(isDone: () => boolean): void {
    this.#post()
    const { doorbell } = this.#seat as { doorbell: Doorbell }
    const dueMs = clock.monotonicMs() + BLOCK_MS
    for (;;) {
      const seen = doorbell.count()
      // The owner may be this very thread.
      OWN_ATTACHMENTS.get(this.#hello)?.receive()
      this.receive()
      if (isDone()) return
      if (this.#end !== undefined) throw this.#end
      expectPolling('UNAVAILABLE', 'call again after a turn of the event loop')
      const leftMs = dueMs - clock.monotonicMs()
      if (leftMs <= 0) {
        const message = `the thread that owns the store has not responded within ${BLOCK_MS} ms`
        throw new MetastoreError('UNAVAILABLE', message)
      }
      doorbell.wait(seen, leftMs)
    }
  }

  /** Takes all that the owner has posted, without waiting for the event loop. */
  receive(): void {
    while (this.#end === undefined) {
      const posted = pollChannel(this.#channel)
      if (posted === undefined) return
      this.#take(posted.message as OwnerMessage[])
    }
  }

  #take(messages: readonly OwnerMessage[]): void {
    for (const message of messages) this.#handle(message)
    this.#received = (this.#received + 1) | 0
    // After the end, the seat may be another thread's.
    if (this.#seat !== undefined && this.#end === undefined) {
      this.#seat.words.received = this.#received
    }
  }

  #handle(message: OwnerMessage): void {
    switch (message.type) {
      case 'welcome':
        this.#seat = {
          words: new SeatWords(message.seatWords),
          doorbell: Doorbell.ofMain(message.doorbell),
        }
        this.#listener.welcome(message)
        return
      case 'view':
        this.#listener.view(message)
        return
      case 'answer':
        this.#answered(message.id)?.resolve(message.result as never)
        return
      case 'error':
        this.#answered(message.id)?.reject(unpackError(message.error))
        return
      case 'end':
        this.#listener.end(unpackError(message.error), message.isFailure)
        return
      default:
        this.#listener.watched(message)
    }
  }

  #answered(id: number): Asked | undefined {
    const asked = this.#asked.get(id)
    if (this.#asked.delete(id)) this.keepAwake(false)
    return asked
  }

  /** Rejects the calls that wait. The thread must not touch its seat afterwards. */
  close(reason: MetastoreError): void {
    if (this.#end !== undefined) return
    this.#end = reason
    this.#channel.close()
    this.#socket.destroy()
    for (const { isWrite, reject } of this.#asked.values()) reject(unanswered(isWrite, reason))
    this.#asked.clear()
  }
}

function checkShared(shared: SharedStore, kind: StoreKind): void {
  const { waymark, path, secret } = (shared ?? {}) as Partial<SharedStore>
  if ([waymark, path, secret].some(field => typeof field !== 'string')) {
    throw invalidRequest(`shared must be the result of share(), not ${show(shared)}`)
  }
  if (waymark !== VERSION) {
    throw invalidRequest(`the store runs Waymark ${show(waymark)}, and this thread ${VERSION}`)
  }
  if (shared.kind !== kind) throw invalidRequest(`shared is no ${kind}, but ${show(shared.kind)}`)
  if (shared.pid !== process.pid) {
    throw invalidRequest('the store is in another process; only threads can attach')
  }
}

/** The socket has ended without a word of the owner. */
function lostOwner(
  kind: StoreKind,
  isNew: boolean,
  isGone: boolean,
  cause?: Error,
): MetastoreError {
  if (isNew && isGone) return new MetastoreError('CLOSED', `the ${kind} is closed`)
  const why = isGone ? 'has ended' : `is unreachable: ${cause?.message}`
  return new MetastoreError('UNAVAILABLE', `the thread that owns the ${kind} ${why}`, { cause })
}
