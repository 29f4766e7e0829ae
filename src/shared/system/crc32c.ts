/** The checksum of Kafka's record batches, by the native addon @node-rs/crc32 where that loads. */
import { createRequire } from 'node:module'
import { isShortage } from '../shortage.ts'

export type Crc32c = (bytes: Uint8Array) => number

/** Castagnoli's polynomial, with its bits reversed. */
const POLYNOMIAL = 0x82f63b78

export function loadCrc32c(): Crc32c {
  try {
    return createRequire(import.meta.url)('@node-rs/crc32').crc32c
  } catch (error) {
    if (isShortage(error)) throw error
    // npm has installed no build for this system, or addons are off. Only speed is lost.
    return portableCrc32c()
  }
}

export function portableCrc32c(): Crc32c {
  const table = Int32Array.from({ length: 256 }, (_, byte) => {
    let crc = byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? POLYNOMIAL : 0)
    return crc
  })
  return bytes => {
    let crc = -1
    for (let at = 0; at < bytes.length; at++) crc = table[(crc ^ bytes[at]) & 255] ^ (crc >>> 8)
    return ~crc >>> 0
  }
}
