/** A thread that makes blocking calls of node:fs for the log, and needs none of libuv's threads. */
import { Worker } from 'node:worker_threads'
import { threadOptions } from '../threads/thread-options.ts'

/** Runs as a script or as a module, whichever the host's options make of it. */
const SOURCE = `
Promise.all([import('node:fs'), import('node:worker_threads')]).then(([fs, { parentPort }]) => {
  const zeros = (fd, sizeBytes, pieceBytes) => {
    const piece = new Uint8Array(pieceBytes)
    for (let at = 0; at < sizeBytes; ) {
      at += fs.writeSync(fd, piece, 0, Math.min(pieceBytes, sizeBytes - at), at)
    }
  }
  const zeroRanges = (fd, ranges) => {
    const piece = new Uint8Array(4096)
    for (let i = 0; i < ranges.length; i += 2) {
      for (let at = ranges[i]; at < ranges[i + 1]; ) {
        at += fs.writeSync(fd, piece, 0, Math.min(piece.length, ranges[i + 1] - at), at)
      }
    }
  }
  const own = { zeros, zeroRanges }
  parentPort.on('message', ([name, args]) => {
    try {
      parentPort.postMessage({ value: (own[name] ?? fs[name + 'Sync'])(...args) })
    } catch (error) {
      const { message, code, errno, syscall } = error
      parentPort.postMessage({ error: { message, code, errno, syscall } })
    }
  })
  parentPort.postMessage({})
})`

type CallName =
  | 'open'
  | 'close'
  | 'write'
  | 'fdatasync'
  | 'fsync'
  | 'rename'
  | 'zeros'
  | 'zeroRanges'

interface Answer {
  readonly value?: number
  readonly error?: { readonly message: string }
}

export class SpareThread {
  readonly #worker: Worker
  /** It answers in the order of the calls. */
  readonly #waiting: ((answer: Answer) => void)[] = []
  #end: Answer | undefined

  private constructor() {
    // Files that it opens must outlive it.
    const options = { ...threadOptions(), eval: true, trackUnmanagedFds: false }
    this.#worker = new Worker(SOURCE, { ...options, name: 'waymark-log' })
    this.#worker.on('message', (answer: Answer) => {
      this.#waiting.shift()?.(answer)
      if (this.#waiting.length === 0) this.#worker.unref()
    })
    const ended = (why: string): void => {
      this.#end ??= { error: { message: `the spare thread of the log has ended: ${why}` } }
      for (const tell of this.#waiting.splice(0)) tell(this.#end)
    }
    this.#worker.on('error', error => ended(error.message))
    this.#worker.on('exit', code => ended(`exit code ${code}`))
  }

  /** @throws if the system has no thread to give */
  static async start(): Promise<SpareThread> {
    const thread = new SpareThread()
    await thread.#nextAnswer()
    return thread
  }

  /** Calls `fs.{name}Sync()`, zeros() or zeroRanges(). @throws its error */
  call(name: CallName, ...args: unknown[]): Promise<number> {
    this.#worker.postMessage([name, args])
    return this.#nextAnswer()
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }

  async #nextAnswer(): Promise<number> {
    this.#worker.ref()
    const { value = 0, error } =
      this.#end ?? (await new Promise<Answer>(resolve => this.#waiting.push(resolve)))
    if (error !== undefined) throw Object.assign(new Error(error.message), error)
    return value
  }
}
