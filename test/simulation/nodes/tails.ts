/**
 * The tail objects of all shards, as they come into the bucket: whoever has shipped it, a sequence
 * is one batch for ever, and no object follows a gap.
 */
import { tailOfKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { decodeTail, type TailName } from '../../../src/codec/bucket/tail.ts'
import { ByteReader } from '../../../src/codec/bytes.ts'
import { readBatchHeader } from '../../../src/codec/row-batch.ts'
import { coveringTails } from '../../../src/shared/bucket/tail-cover.ts'

export class Tails {
  readonly #names: TailName[] = []
  readonly #batches = new Map<string, Uint8Array>()
  /** What is wrong with one of them; undefined while all is well. */
  defect: string | undefined

  get count(): number {
    return this.#names.length
  }

  /** An object was created. @param flushed the last sequence that a shard's pointer covers */
  created(key: string, body: Uint8Array, flushed: (shard: string) => number): void {
    const name = tailOfKey(key)
    if (name === undefined) return
    const reach = this.reach(name.shard, flushed(name.shard))
    if (name.first > reach + 1) this.defect ??= `${key} follows a gap after ${reach}`
    this.#names.push(name)
    for (const batch of decodeTail(body, key).batches) {
      // The joined batch of an attached thread has several sequences.
      const place = `${name.shard} ${readBatchHeader(new ByteReader(batch, key)).first}`
      const known = this.#batches.get(place)
      if (known === undefined) this.#batches.set(place, batch.slice())
      else if (Buffer.compare(known, batch) !== 0) this.defect ??= `${key} has another ${place}`
    }
  }

  /** Up to where a shard's objects go on without a gap after a sequence. */
  reach(shard: string, after: number): number {
    const names = this.#names.filter(name => name.shard === shard && name.last > after)
    return coveringTails(names, after).at(-1)?.last ?? after
  }
}
