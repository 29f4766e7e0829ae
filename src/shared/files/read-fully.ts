import fs from 'node:fs'

/** Fills the first `length` of `bytes`. @returns how many bytes the file had from `offset` on */
export function readFully(
  file: number,
  bytes: Uint8Array,
  offset: number,
  length: number = bytes.length,
): number {
  let done = 0
  while (done < length) {
    const count = fs.readSync(file, bytes, done, length - done, offset + done)
    if (count === 0) break
    done += count
  }
  return done
}
