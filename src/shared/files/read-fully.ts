import fs from 'node:fs'

/** Fills `bytes` from the file. @returns how many bytes it had from `offset` on */
export function readFully(file: number, bytes: Uint8Array, offset: number): number {
  let done = 0
  while (done < bytes.length) {
    const count = fs.readSync(file, bytes, done, bytes.length - done, offset + done)
    if (count === 0) break
    done += count
  }
  return done
}
