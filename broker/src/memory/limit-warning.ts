/** Compares a broker's memory with the limit of its process, by docs/broker/options.md. */
import { runtimeBytes } from 'waymark/internal'
import { type MemoryShares, sharesOf } from './shares.ts'

const MIB = 1024 * 1024
/** The process needs FACTOR times `memoryBytesMax`, and BASE_BYTES more. */
const FACTOR = 1.5
const BASE_BYTES = runtimeBytes()
/** The least `memoryBytesMax`. */
const LEAST_BYTES = 64 * MIB

/**
 * @param memory the shares, with the options that overrule them
 * @returns undefined if the broker fits into the limit
 */
export function memoryWarning(
  memoryBytesMax: number,
  memory: MemoryShares,
  limitBytes: number,
): string | undefined {
  const overruledBytes = sumOf(memory) - sumOf(sharesOf(memoryBytesMax))
  const neededBytes = FACTOR * (memoryBytesMax + overruledBytes) + BASE_BYTES
  if (neededBytes <= limitBytes) return undefined
  const problem =
    `the process is limited to ${Math.round(limitBytes / 1e6)} MB of memory, and may be killed ` +
    `under load: the broker needs about ${Math.ceil(neededBytes / 1e6)} MB`
  const mib = Math.floor((limitBytes - BASE_BYTES) / FACTOR / MIB)
  if (mib * MIB < LEAST_BYTES) {
    return `${problem}. Raise the limit: even the least memoryBytesMax, 64 MiB, does not fit`
  }
  const advice = `${problem}. Raise the limit, or set memoryBytesMax to ${mib * MIB} (${mib} MiB)`
  if (overruledBytes === 0) return advice
  return `${advice}, without cacheBytesMax, readCacheBytesMax and pendingBytesMax`
}

function sumOf(shares: MemoryShares): number {
  return Object.values(shares).reduce((sum, bytes) => sum + bytes, 0)
}
