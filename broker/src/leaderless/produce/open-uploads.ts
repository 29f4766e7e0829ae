/**
 * Sends the uploads of a LeaderlessLog, and gives them up in an outage. Each queued upload would
 * otherwise get its own retries in turn, and be committed long after its client has moved on.
 *
 * Invariants
 *  1. When a slow upload fails, all slow ones fail with it. So a batch has its result after about
 *     one failed request. Time alone ends no upload, because a thin link is no outage.
 *  2. An upload that was given up never succeeds for its caller, and is not sent if it was queued.
 *  3. A request holds its body until it has ended, also after its upload was given up.
 */
import { clock } from 'waymark/internal'
import { hold, release } from '../../memory/buffer-pool.ts'
import type { LogParts, WritableStore } from '../parts.ts'

/** Quicker failures build no queue, and younger uploads may have begun after the outage. */
const SLOW_MS = 5000
const PUT_OPTIONS = { lend: true, overload: 'wait', awaitRunning: true } as const

interface OpenUpload {
  readonly begunAt: number
  giveUp(error: unknown): void
}

export class OpenUploads {
  readonly #parts: LogParts<WritableStore>
  readonly #open = new Set<OpenUpload>()

  constructor(parts: LogParts<WritableStore>) {
    this.#parts = parts
    const { deadline } = parts
    deadline.addEventListener('abort', () => {
      for (const upload of this.#open) upload.giveUp(deadline.reason)
    })
  }

  put(objectId: string, body: Buffer): Promise<void> {
    const { store, observer, deadline } = this.#parts
    return new Promise((resolve, reject) => {
      deadline.throwIfAborted()
      const queued = new AbortController()
      const upload: OpenUpload = {
        begunAt: clock.monotonicMs(),
        giveUp: error => {
          this.#open.delete(upload)
          queued.abort(error)
          reject(error)
        },
      }
      const onStored = (): void => {
        this.#open.delete(upload)
        observer.counts.steps.upload.addSince(upload.begunAt)
        resolve()
      }
      this.#open.add(upload)
      observer.counts.bucketRequests.produce++
      hold(body)
      store.objects
        .put(objectId, body, { ...PUT_OPTIONS, signal: queued.signal })
        .finally(() => release(body))
        .then(onStored, error => this.#onFailure(upload, error))
    })
  }

  /** A request that was given up counts too: later uploads have waited for its place. */
  #onFailure(failed: OpenUpload, error: unknown): void {
    failed.giveUp(error)
    const slowUpTo = clock.monotonicMs() - SLOW_MS
    if (failed.begunAt > slowUpTo) return
    for (const upload of this.#open) {
      if (upload.begunAt > slowUpTo) break
      upload.giveUp(error)
    }
  }
}
