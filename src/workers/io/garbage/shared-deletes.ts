/** Joins the deletes that the shards of a round ask for in one turn of the event loop. */
import type { Undeleted } from '../../../shared/bucket/delete-keys.ts'
import { nextTurn } from '../../../shared/clock.ts'
import { BucketAccess } from '../bucket-access.ts'

export class SharedDeletes extends BucketAccess {
  readonly #waiting: (readonly string[])[] = []
  #next: Promise<Undeleted | null> | undefined

  override async tryDelete(keys: readonly string[]): Promise<Undeleted | null> {
    if (keys.length === 0) return null
    this.#waiting.push(keys)
    this.#next ??= nextTurn().then(() => {
      this.#next = undefined
      return super.tryDelete(this.#waiting.splice(0).flat())
    })
    const undeleted = await this.#next
    if (undeleted === null) return null
    const own = new Set(keys)
    const staying = undeleted.keys.filter(key => own.has(key))
    return staying.length === 0 ? null : { keys: staying, error: undeleted.error }
  }
}
