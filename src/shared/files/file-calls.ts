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

/** A part of node:fs/promises. */
export interface FileCalls {
  open(path: string, flags: string): Promise<OpenFile>
  link(from: string, to: string): Promise<void>
  rename(from: string, to: string): Promise<void>
  unlink(path: string): Promise<void>
}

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

/** These block the calling thread, and no signal or time limit can end them. */
export const BLOCKING_CALLS: FileCalls = {
  open: HAS_PERMISSION_MODEL
    ? open
    : async (path, flags) => new BlockingFile(openSync(path, flags)),
  link: async (from, to) => linkSync(from, to),
  rename: async (from, to) => renameSync(from, to),
  unlink: async path => unlinkSync(path),
}
