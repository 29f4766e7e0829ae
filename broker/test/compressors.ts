/** Compresses records as different clients do. */
import { execFileSync } from 'node:child_process'
import { gzipSync } from 'node:zlib'
import lz4 from 'lz4js'
import snappy from 'snappyjs'

export type Codec = readonly [number, (records: Buffer) => Uint8Array]

/** As Java's clients do: a header, then blocks. */
export function framedSnappy(records: Buffer, blockBytes = 100): Buffer {
  const pieces: Buffer[] = [Buffer.from('82534e41505059000000000100000001', 'hex')]
  for (let at = 0; at < records.length; at += blockBytes) {
    const block = snappy.compress(records.subarray(at, at + blockBytes))
    const length = Buffer.alloc(4)
    length.writeInt32BE(block.length)
    pieces.push(length, block)
  }
  return Buffer.concat(pieces)
}

/** One block, in a frame that declares its blocks independent, as Kafka needs it. */
function independentLz4(records: Buffer): Buffer {
  const frame = Buffer.from(lz4.compress(records))
  // The flags, the greatest size of a block, and the checksum of both.
  frame.write('607073', 4, 'hex')
  return frame
}

/** A frame of zstd that does not tell its length. Blocks of one repeated byte take four bytes. */
export function plainZstd(records: Buffer): Buffer {
  const blockBytes = 128 * 1024
  const pieces: Buffer[] = [Buffer.from('28b52ffd0058', 'hex')]
  for (let at = 0; at === 0 || at < records.length; at += blockBytes) {
    const block = records.subarray(at, at + blockBytes)
    const isRun = block.length > 1 && block.subarray(1).equals(block.subarray(0, -1))
    const head = Buffer.alloc(3)
    const isLast = at + blockBytes >= records.length
    head.writeUIntLE(block.length * 8 + (isRun ? 2 : 0) + (isLast ? 1 : 0), 0, 3)
    pieces.push(head, isRun ? block.subarray(0, 1) : block)
  }
  return Buffer.concat(pieces)
}

export const COMPRESSED: Readonly<Record<string, Codec>> = {
  gzip: [1, gzipSync],
  snappy: [2, snappy.compress],
  'snappy of Java': [2, framedSnappy],
  lz4: [3, independentLz4],
  zstd: [4, plainZstd],
}

export const CODECS: Readonly<Record<string, Codec>> = {
  none: [0, records => records],
  ...COMPRESSED,
}

/** What a compression program makes of the input; undefined: it is not installed. */
export function outputOf(program: string, flags: string[], input: Buffer): Buffer | undefined {
  try {
    return execFileSync(program, ['-c', ...flags], {
      input,
      stdio: 'pipe',
      timeout: 60_000,
      maxBuffer: 2 ** 26,
    })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
