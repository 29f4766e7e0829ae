/** The records of one kind for a topic partition, and where memtables have them. */
import { joinedKey } from '../../codec/bytes.ts'
import { KeyBuilder, TP_BYTES } from '../../codec/keys.ts'
import type { Shape } from '../../codec/shape.ts'
import { ListPlace } from './list-place.ts'

const keys = new KeyBuilder()

export class RecordsPlace extends ListPlace {
  /** As in keys: 20 bytes. */
  readonly tp: Uint8Array
  /** The prefix of their rows' keys. Do not change it. */
  readonly bytes: Uint8Array

  constructor(tp: Uint8Array, kind: Uint8Array) {
    super()
    this.tp = tp
    this.bytes = keys.record(tp, kind)
  }

  protected prefix(): Uint8Array {
    return this.bytes
  }

  /** The key of a record's row; good until the next call, for any place. */
  rowKey(key: Uint8Array): Uint8Array {
    return joinedKey(this.bytes, key)
  }
}

export const recordsPlace: Shape<RecordsPlace> = {
  put: (out, { bytes }) => out.blob(bytes),
  get: reader => {
    const bytes = reader.blob()
    return new RecordsPlace(bytes.subarray(1, 1 + TP_BYTES), bytes.subarray(2 + TP_BYTES))
  },
}
