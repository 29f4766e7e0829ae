/**
 * Makes a file of zeros in small writes. Linux caches a file in pieces (folios) as large as the
 * write that made them, up to 2 MiB. A synced write makes its whole piece dirty, and the kernel
 * walks all blocks of it. So a small round is cheapest over zeros that came in small writes.
 */
import fs from 'node:fs'
import { promisify } from 'node:util'
import { mapConcurrent } from '../../shared/map-concurrent.ts'
import type { PoolBypass } from './pool-bypass.ts'
import type { SpareThread } from './spare-thread.ts'

const PAGE_BYTES = 4096
/** Costs a busy log as little as one large write does, and suits the lone commits that follow. */
const BUSY_PIECE_BYTES = 16384
const PIECE = new Uint8Array(BUSY_PIECE_BYTES)
/** A trip to libuv's threads costs more than its write, so larger files are worth a thread. */
const IN_POOL_BYTES_MAX = 4194304
/** Writes that go to libuv together share their wake-ups. A round may have to wait for them. */
const WRITES_AT_ONCE = 16

/**
 * Creates or replaces the file, and syncs it. After an error it may be called again: it relies on
 * nothing that an earlier call wrote.
 * @param roundBytes the usual size of the writes that will replace the zeros; Infinity if unknown
 * @throws the errors of node:fs
 */
export async function createZeros(
  file: string,
  sizeBytes: number,
  roundBytes: number,
  bypass: PoolBypass,
): Promise<void> {
  const pieceBytes = roundBytes < PAGE_BYTES ? PAGE_BYTES : BUSY_PIECE_BYTES
  const onThread = async (thread: SpareThread): Promise<void> => {
    const fd = await thread.call('open', file, 'w', 0o600)
    try {
      await thread.call('zeros', fd, sizeBytes, pieceBytes)
      await thread.call('fdatasync', fd)
    } finally {
      await thread.call('close', fd)
    }
  }
  const thread = sizeBytes > IN_POOL_BYTES_MAX ? await bypass.thread() : undefined
  if (thread !== undefined) await onThread(thread)
  else await bypass.once(() => createInPool(file, sizeBytes, pieceBytes), onThread)
}

async function createInPool(file: string, sizeBytes: number, pieceBytes: number): Promise<void> {
  const handle = await fs.promises.open(file, 'w', 0o600)
  try {
    const write = promisify(fs.write)
    const pieces = Array(Math.ceil(sizeBytes / pieceBytes)).keys()
    await mapConcurrent(pieces, { limit: WRITES_AT_ONCE, step: WRITES_AT_ONCE }, async piece => {
      let at = piece * pieceBytes
      const end = Math.min(sizeBytes, at + pieceBytes)
      while (at < end) at += (await write(handle.fd, PIECE, 0, end - at, at)).bytesWritten
    })
    await handle.datasync()
  } finally {
    await handle.close()
  }
}
