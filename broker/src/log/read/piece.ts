/** A range of an object that is in memory or on its way, and the waits for such pieces. */
import { clock } from 'waymark/internal'
import type { Rank } from './read-rank.ts'

/** A fetch waits this long for a GET before it serves its other partitions. */
export const PATIENCE_MS = 1000
/** The memory that a piece takes besides its bytes. */
export const PIECE_BYTES = 1000

/** The bytes [position, position + sizeBytes) of an object. */
export interface ObjectRange {
  readonly objectId: string
  readonly position: number
  readonly sizeBytes: number
}

/** A piece holds one extent or several. */
export class Piece implements ObjectRange {
  readonly objectId: string
  readonly position: number
  readonly sizeBytes: number
  /** The topic that the piece was read for. */
  readonly topicId: string
  /** All that the piece keeps in memory. It grows when the piece gets a larger buffer. */
  memoryBytes: number
  readonly askedAtMs: number = clock.monotonicMs()
  readonly reading: Promise<Buffer>
  rank: Rank
  /** Its position in the queue: when its consumer first asked for these bytes. */
  sinceMs: number = this.askedAtMs
  /** The time for which its consumer has stayed away before it asked again. */
  pauseMs = 0
  state: 'queued' | 'sent' | 'read' | 'failed' | 'cancelled' = 'queued'
  /** undefined: it is still being read, that has failed, or it was freed. */
  bytes: Buffer | undefined
  failure: Error | undefined
  /** By an extent's position: so many of its first bytes are intact batches; or it is whole. */
  readonly checked: Map<number, number | 'whole'> = new Map()
  /** This process has uploaded the bytes, so the bucket cannot have damaged them. */
  isOwn = false
  /** It was read ahead, and no consumer has asked for it yet. */
  isUnused = false
  users = 0
  /** Unlike the reactions of `reading`, these can be removed while a GET hangs. */
  watchers: Set<() => void> | undefined
  #resolve!: (bytes: Buffer) => void
  #reject!: (error: Error) => void

  constructor({ objectId, position, sizeBytes }: ObjectRange, topicId: string, rank: Rank) {
    this.objectId = objectId
    this.position = position
    this.sizeBytes = sizeBytes
    this.memoryBytes = sizeBytes + PIECE_BYTES
    this.topicId = topicId
    this.rank = rank
    this.reading = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  get isPending(): boolean {
    return this.state === 'queued' || this.state === 'sent'
  }

  /** Patience counts from the GET's start, so a GET that hangs delays only the first fetches. */
  isOverdue(patienceMs: number = PATIENCE_MS): boolean {
    return this.isPending && clock.monotonicMs() >= this.askedAtMs + patienceMs
  }

  resolve(bytes: Buffer): void {
    this.bytes = bytes
    this.#resolve(bytes)
    this.#end('read')
  }

  reject(error: Error, state: 'failed' | 'cancelled'): void {
    this.failure = error
    // Nobody may be awaiting the promise.
    this.reading.catch(() => {})
    this.#reject(error)
    this.#end(state)
  }

  #end(state: Piece['state']): void {
    this.state = state
    for (const watcher of this.watchers ?? []) watcher()
    this.watchers = undefined
  }
}

/** Calls `watcher` at the end of each piece's GET. @returns a function that ends the watch */
export function watchPieces(pieces: ReadonlySet<Piece>, watcher: () => void): () => void {
  for (const piece of pieces) {
    if (piece.isPending) piece.watchers = (piece.watchers ?? new Set()).add(watcher)
    else watcher()
  }
  return () => {
    for (const piece of pieces) piece.watchers?.delete(watcher)
  }
}

/**
 * Resolves when the GETs have ended, at the deadline, or with the signal.
 * @param dueMs a time of clock.monotonicMs(), or Infinity
 */
export async function arrivalOf(
  which: 'all' | 'any',
  pieces: ReadonlySet<Piece>,
  dueMs: number,
  signal?: AbortSignal,
): Promise<void> {
  const waitMs = dueMs - clock.monotonicMs()
  if (pieces.size === 0 || waitMs <= 0 || signal?.aborted) return
  let wake = (): void => {}
  const woken = new Promise<void>(resolve => {
    wake = () => resolve()
  })
  let left = which === 'all' ? pieces.size : 1
  const unwatch = watchPieces(pieces, () => --left === 0 && wake())
  const timer = Number.isFinite(waitMs) ? clock.setTimeout(wake, Math.ceil(waitMs)) : undefined
  signal?.addEventListener('abort', wake)
  await woken
  signal?.removeEventListener('abort', wake)
  clock.clear(timer)
  unwatch()
}
