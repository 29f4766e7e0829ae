/**
 * Keeps what garbage collection knows of a shard's unused objects in the bucket, for the next
 * tenure (codec/bucket/unused-file.ts).
 *
 * Invariant: a mark is put only when all writes that it has seen are flushed. A log without syncs
 * may lose the others, and their sequences would be given again. So every mark that was ever put
 * stays true, also one that a deposed leader puts over a newer one.
 */
import { unusedKey } from '../../codec/bucket/bucket-layout.ts'
import { UNUSED_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import { encodeUnused, type UnusedFile } from '../../codec/bucket/unused-file.ts'
import { isCorruption, isNewerFormat } from '../../codec/errors.ts'
import { readObject } from '../../shared/bucket/bucket-reads.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import { bucketOf } from '../threads/io-pool.ts'
import { type IdRange, IdRanges } from './id-ranges.ts'
import type { StorageContext } from './storage-context.ts'

/** A shard with fewer rows in its tables is read sooner than a mark. */
const ROWS_MIN = 10_000

export class UnusedMark {
  readonly #context: Pick<StorageContext, 'io' | 'options'>
  readonly #shard: LocalShard
  /** The next mark, and the sequence up to which it may have seen writes. */
  #waiting: { readonly file: UnusedFile; readonly seenUpTo: number } | undefined
  #storedSequence = -1

  constructor(context: Pick<StorageContext, 'io' | 'options'>, shard: LocalShard) {
    this.#context = context
    this.#shard = shard
  }

  /** undefined: there is none that can be used. @throws the error of the bucket */
  async read(): Promise<UnusedFile | undefined> {
    if (!this.#isLarge) return undefined
    const { io, options } = this.#context
    try {
      const file = await readObject(bucketOf(io), UNUSED_OBJECT, unusedKey(this.#shard.uuid))
      return file !== null && file.sequence <= this.#flushedSequence ? file : undefined
    } catch (err) {
      if (!isCorruption(err) && !isNewerFormat(err)) throw err
      const message = 'the mark of garbage collection cannot be read, so it reads all objects'
      options.logger.warn({ shard: this.#shard.number, err }, message)
      return undefined
    }
  }

  /**
   * Puts the newest mark that is flushed.
   * @param unused has all unused objects up to `sequence`
   * @throws the error of the bucket
   */
  async update(sequence: number, unused: readonly IdRange[]): Promise<void> {
    if (!this.#isLarge) return
    const { uuid: shard, visibleSequence: seenUpTo } = this.#shard
    const present = { file: { shard, sequence, ids: new IdRanges(unused).list() }, seenUpTo }
    const flushed = [present, this.#waiting].find(
      mark => mark !== undefined && mark.seenUpTo <= this.#flushedSequence,
    )
    if (flushed !== undefined || this.#waiting === undefined) this.#waiting = present
    if (flushed === undefined || flushed.file.sequence === this.#storedSequence) return
    const bytes = encodeUnused(flushed.file)
    await this.#context.io.run({ type: 'overwrite', key: unusedKey(shard), bytes })
    this.#storedSequence = flushed.file.sequence
  }

  get #flushedSequence(): number {
    return this.#shard.manifest?.lastSequence ?? 0
  }

  get #isLarge(): boolean {
    const tables = this.#shard.manifest?.tables ?? []
    return tables.reduce((sum, { rows }) => sum + rows, 0) >= ROWS_MIN
  }
}
