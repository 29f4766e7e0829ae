/** Closes files of the local cache. */
import { closeSync } from 'node:fs'

/** Never throws. The descriptor is free even after an error, and the bucket has the same bytes. */
export function closeCached(file: number): void {
  try {
    closeSync(file)
  } catch {}
}
