/**
 * The calls by which a directory store writes and reads an object. Node runs each on a thread of
 * libuv, which costs two wake-ups of threads: for a small file, far more than the call itself.
 */
import {
  closeSync,
  fstatSync,
  fsyncSync,
  linkSync,
  openSync,
  readSync,
  renameSync,
  type Stats,
  unlinkSync,
  writeSync,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { HAS_PERMISSION_MODEL } from '../system/permission-model.ts'

/** A part of Node's FileHandle. */
export interface OpenFile {
  readonly fd: number
  write(bytes: Uint8Array, at: number, length: number, position: number): Promise<Written>
  read(bytes: Uint8Array, at: number, length: number, position: number): Promise<Read>
  stat(): Promise<Stats>
  sync(): Promise<void>
  close(): Promise<void>
}

type Written = { bytesWritten: number }
type Read = { bytesRead: number }

/** A part of node:fs/promises, and a shortcut that only blocking calls have. */
export interface FileCalls {
  open(path: string, flags: string): Promise<OpenFile>
  link(from: string, to: string): Promise<void>
  rename(from: string, to: string): Promise<void>
  unlink(path: string): Promise<void>
  /**
   * Reads a small range in one step, without a stat() or a promise.
   * @returns undefined unless it got the whole range: the caller then finds the cause with open()
   */
  tryRead?(path: string, position: number, length: number): Uint8Array | undefined
}

/** tryRead() allocates the whole range without knowing the size of the file. */
const TRIED_BYTES_MAX = 256 * 1024

class BlockingFile implements OpenFile {
  readonly fd: number

  constructor(fd: number) {
    this.fd = fd
  }

  async write(bytes: Uint8Array, at: number, length: number, position: number): Promise<Written> {
    return { bytesWritten: writeSync(this.fd, bytes, at, length, position) }
  }

  async read(bytes: Uint8Array, at: number, length: number, position: number): Promise<Read> {
    return { bytesRead: readSync(this.fd, bytes, at, length, position) }
  }

  async stat(): Promise<Stats> {
    return fstatSync(this.fd)
  }

  async sync(): Promise<void> {
    fsyncSync(this.fd)
  }

  async close(): Promise<void> {
    closeSync(this.fd)
  }
}

function tryRead(path: string, position: number, length: number): Uint8Array | undefined {
  // An empty read would succeed on a directory too.
  if (length === 0 || length > TRIED_BYTES_MAX) return undefined
  try {
    const fd = openSync(path, 'r')
    try {
      const bytes = new Uint8Array(length)
      return readSync(fd, bytes, 0, length, position) === length ? bytes : undefined
    } finally {
      closeSync(fd)
    }
  } catch {
    // The caller's own attempt meets the same error, and reports it.
    return undefined
  }
}

/** These block the calling thread, and no signal or time limit can end them. */
export const BLOCKING_CALLS: FileCalls = {
  open: HAS_PERMISSION_MODEL
    ? open
    : async (path, flags) => new BlockingFile(openSync(path, flags)),
  link: async (from, to) => linkSync(from, to),
  rename: async (from, to) => renameSync(from, to),
  unlink: async path => unlinkSync(path),
  tryRead,
}
