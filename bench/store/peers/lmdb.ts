/** lmdb: a B+ tree in mapped memory; everything runs on the calling thread. */
import { join } from 'node:path'
import type { Contender, KeyValueStore, Value } from './key-value-store.ts'

/** These read lmdb's own buffers, which its next call overwrites. */
interface Codecs<K, V> {
  readKey(bytes: Uint8Array, at: number): K
  decode(bytes: Uint8Array): V
}

interface Lmdb<K, V> {
  getBinary(key: Buffer): Buffer | undefined
  getBinaryFast(key: Buffer): Buffer | undefined
  getRange(options: { start: Buffer; limit?: number }): Iterable<{ key: K; value: V }>
  putSync(key: Buffer, value: Buffer): void
  transactionSync(run: () => void): void
  /** Transactions that are begun in one turn of the event loop share a sync. */
  transaction(run: () => void): Promise<void>
  close(): Promise<void>
}

/** The suite `store` decodes no row of any store. */
const IN_PLACE: Codecs<number, Uint8Array> = { readKey: (_, at) => at, decode: bytes => bytes }

/** With the encoding 'binary' in place of codecs, lmdb would copy each key and value. */
export function openLmdb<K, V>(
  require: NodeJS.Require,
  directory: string,
  { readKey, decode }: Codecs<K, V>,
  isDurable = false,
): Lmdb<K, V> {
  const writeKey = (key: Uint8Array, target: Uint8Array, at: number): number => {
    target.set(key, at)
    return at + key.length
  }
  return require('lmdb').open({
    ...{ path: join(directory, 'lmdb'), noSync: !isDurable, compression: false },
    keyEncoder: { readKey, writeKey },
    encoder: { decode, encode: (value: Buffer) => value },
  })
}

/** A second handle of the same file, whose rows stay valid as those of Waymark's scan() do. */
function openCopying(require: NodeJS.Require, directory: string): Lmdb<Uint8Array, Uint8Array> {
  const settings = { noSync: true, compression: false, encoding: 'binary', keyEncoding: 'binary' }
  return require('lmdb').open({ path: join(directory, 'lmdb'), ...settings })
}

export function lmdb(require: NodeJS.Require): Omit<Contender, 'name' | 'version'> {
  // A binding that cannot be loaded must fail here, where the set-up lists it as missing.
  require('lmdb')
  return {
    settings: 'noSync, keyEncoder and encoder, transactionSync a batch; durable: transaction',
    blocks: isDurable => !isDurable,
    open: async (directory, isDurable = false) =>
      storeOf(openLmdb(require, directory, IN_PLACE, isDurable), isDurable, () =>
        openCopying(require, directory),
      ),
  }
}

function firstOf(range: Iterable<{ value: Uint8Array }>): Value {
  for (const { value } of range) return value
  return undefined
}

function storeOf(
  db: Lmdb<number, Uint8Array>,
  isDurable: boolean,
  open: () => Lmdb<Uint8Array, Uint8Array>,
): KeyValueStore {
  let copying: Lmdb<Uint8Array, Uint8Array> | undefined
  // A range reads its start anew whenever it is iterated.
  const bounds: { start: Buffer; limit: number } = { start: Buffer.alloc(1), limit: 1 }
  const reused = db.getRange(bounds)
  return {
    seeks: () => [
      { variant: 'getRange limit 1', now: start => firstOf(db.getRange({ start, limit: 1 })) },
      {
        variant: 'a reused range',
        now: start => {
          bounds.start = start
          return firstOf(reused)
        },
      },
    ],
    gets: () => [
      { variant: 'getBinary', now: key => db.getBinary(key) },
      { variant: 'getBinaryFast', now: key => db.getBinaryFast(key) },
    ],
    scans: () => [
      {
        variant: 'getRange, lent rows',
        now: (start, limit) => {
          let rows = 0
          for (const { value } of db.getRange({ start, limit })) {
            // The step after the last row would overwrite its value.
            if (++rows === limit) return { rows, last: value }
          }
          return { rows, last: undefined }
        },
      },
      {
        variant: 'getRange, copied rows',
        now: (start, limit) => {
          copying ??= open()
          let rows = 0
          let last: Value
          for (const { value } of copying.getRange({ start, limit })) {
            last = value
            rows++
          }
          return { rows, last }
        },
      },
    ],
    putBatch: rows => {
      const put = (): void => {
        for (const { key, value } of rows) db.putSync(key, value)
      }
      return isDurable ? db.transaction(put) : db.transactionSync(put)
    },
    settle: async () => {},
    async close() {
      await copying?.close()
      await db.close()
    },
  }
}
