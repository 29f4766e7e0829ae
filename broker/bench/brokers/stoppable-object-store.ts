/** A directory whose puts can be made to hang, as those of a bucket that does not answer. */
import type { PutAnswer, PutOptions } from '../../../src/shared/bucket/object-store.ts'
import { DirectoryObjectStore } from './measured-broker.ts'

export class StoppableObjectStore extends DirectoryObjectStore {
  isStopped = false
  /** A request that hangs keeps its body in memory. */
  readonly #hanging: Uint8Array[] = []

  override put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    if (!this.isStopped) return super.put(key, body, options)
    this.#hanging.push(body)
    return new Promise(() => {})
  }
}
