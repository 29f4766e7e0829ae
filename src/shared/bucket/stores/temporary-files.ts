/** The files that a directory store writes and syncs before it gives them the names of objects. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { threadId } from 'node:worker_threads'
import type { FileCalls } from '../../files/file-calls.ts'
import type { PutOptions } from '../object-store.ts'
import { unlessMissing } from './file-errors.ts'
import { writeObjectFile } from './object-file.ts'

/** A file name may have 255 bytes; the others are the writer's id. */
const UPLOAD_NAME_BYTES_MAX = 200

interface TemporaryFile {
  readonly path: string
  readonly written: Promise<void>
  users: number
}

export class TemporaryFiles {
  readonly directory: string
  readonly #files: FileCalls
  /** With the number of a file, it makes its name unique. */
  readonly #writer = `${process.pid}-${threadId}-${randomBytes(6).toString('hex')}`
  #count = 0
  /** By their bodies, which cannot change while a put of them is under way. */
  readonly #shared = new Map<Uint8Array, TemporaryFile>()

  constructor(directory: string, files: FileCalls) {
    this.directory = directory
    this.#files = files
  }

  /**
   * Calls `use` with a synced file that has the body, and removes that name afterwards. Plain puts
   * of new objects link to their file, so those with the same body at the same time share one.
   */
  async with<T>(
    key: string,
    body: Uint8Array,
    options: PutOptions,
    use: (path: string) => Promise<T>,
  ): Promise<T> {
    const isPlain = options.ifNoneMatch === true && Object.keys(options).length === 1
    const file = (isPlain ? this.#shared.get(body) : undefined) ?? this.#write(key, body, options)
    if (isPlain) this.#shared.set(body, file)
    file.users++
    try {
      await file.written
      return await use(file.path)
    } finally {
      if (--file.users === 0) {
        if (isPlain) this.#shared.delete(body)
        await unlessMissing(this.#files.unlink(file.path))
      }
    }
  }

  #write(key: string, body: Uint8Array, options: PutOptions): TemporaryFile {
    const path = join(this.directory, `${uploadName(key)}.${this.#writer}-${this.#count++}`)
    const written = this.#files
      .open(path, 'wx')
      .then(file => writeObjectFile(file, body, options.metadata ?? {}, options))
    return { path, written, users: 0 }
  }
}

/** The temporary file's name begins with the object's key. */
export function uploadName(key: string): string {
  return encodeURIComponent(key).slice(0, UPLOAD_NAME_BYTES_MAX)
}
