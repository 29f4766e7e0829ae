/** The writes of a device between its cache flushes, from which a power loss is reconstructed. */
import { closeSync, openSync, writeSync } from 'node:fs'
import type { Random } from '../../support/random.ts'

/** Monotonic, and the same in all processes of a machine. */
export const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6

interface Write {
  readonly offset: number
  readonly bytes: Buffer
}

/** The writes that one flush has made durable, and the time just before its end. */
export interface Flush {
  readonly atMs: number
  readonly writes: readonly Write[]
}

/** The part of the unflushed writes that reaches the medium. */
export const SURVIVALS = ['nothing', 'some pages', 'some sectors', 'everything'] as const
export type Survival = (typeof SURVIVALS)[number]

/** No file system here mounts with a torn superblock, and all have theirs below this offset. */
const SUPERBLOCKS_END = 128 * 1024

export class Recording {
  readonly flushes: Flush[] = []
  #unflushed: Write[] = []

  write(offset: number, bytes: Buffer): void {
    this.#unflushed.push({ offset, bytes })
  }

  flush(atMs: number): void {
    if (this.#unflushed.length > 0) this.flushes.push({ atMs, writes: this.#unflushed })
    this.#unflushed = []
  }
}

export function writeTo(image: string, writes: readonly Write[]): void {
  const file = openSync(image, 'r+')
  for (const { offset, bytes } of writes) writeSync(file, bytes, 0, bytes.length, offset)
  closeSync(file)
}

export function survivorsOf({ writes }: Flush, survival: Survival, random: Random): Write[] {
  if (survival === 'nothing') return []
  if (survival === 'everything') return [...writes]
  return writes.flatMap(({ offset, bytes }) => {
    const size = survival === 'some sectors' && offset >= SUPERBLOCKS_END ? 512 : 4096
    return Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) => ({
      offset: offset + i * size,
      bytes: bytes.subarray(i * size, (i + 1) * size),
    })).filter(() => random.below(3) > 0)
  })
}
