/** The test's side of node-process.ts, and the ledger of its writes. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Metastore, MetastoreError, MetastoreOptions } from '../../../src/index.ts'
import type { Namespace } from './namespace.ts'
import type { Calls, Write } from './node-process.ts'

const PROGRAM = join(import.meta.dirname, 'node-process.js')
const CONCURRENT_WRITES = 4
const RETRY_PAUSE_MS = 100
const RETRIES_MAX = 900

interface Response {
  readonly id: number
  readonly value?: unknown
  readonly error?: object
}

export class Ledger {
  /** A write that has failed, or is in flight, has the time infinity. */
  readonly writes: (Write & { acknowledgedMs: number })[] = []

  add(sizeBytes: number): Write & { acknowledgedMs: number } {
    const write = { n: this.writes.length, sizeBytes, acknowledgedMs: Number.POSITIVE_INFINITY }
    this.writes.push(write)
    return write
  }

  /** Forgets the acknowledgements that a power loss at this time has prevented. */
  rewind(atMs: number): void {
    for (const write of this.writes) {
      if (write.acknowledgedMs > atMs) write.acknowledgedMs = Number.POSITIVE_INFINITY
    }
  }
}

export class Nodes {
  readonly #child: ChildProcess
  readonly #exited: Promise<unknown>
  readonly #ledger: Ledger
  readonly #waiting = new Map<number, (response: Response) => void>()
  #calls = 0

  constructor(namespace: Namespace, ledger: Ledger) {
    this.#ledger = ledger
    const command = [process.execPath, '--no-warnings', PROGRAM]
    this.#child = namespace.spawn(command, ['ignore', 'inherit', 'inherit', 'ipc'])
    this.#child.on('message', (response: Response) => this.#waiting.get(response.id)?.(response))
    this.#exited = once(this.#child, 'exit').then(([code, signal]) => {
      const error = { message: `the process has ended with ${signal ?? code}` }
      for (const [id, settle] of this.#waiting) settle({ id, error })
    })
  }

  call<N extends keyof Calls>(name: N, ...args: Parameters<Calls[N]>): ReturnType<Calls[N]> {
    const id = ++this.#calls
    return new Promise<unknown>((resolve, reject) => {
      this.#waiting.set(id, ({ value, error }) => {
        this.#waiting.delete(id)
        if (error === undefined) resolve(value)
        else reject(Object.assign(new Error(Object(error).message), error))
      })
      this.#child.send({ id, name, args }, error => error && reject(error))
    }) as ReturnType<Calls[N]>
  }

  async open(...all: MetastoreOptions[]): Promise<this> {
    await Promise.all(all.map(options => this.call('open', options)))
    return this
  }

  store(nodeId: number, name: keyof Metastore, ...args: unknown[]): Promise<unknown> {
    return this.call('store', nodeId, name, ...args)
  }

  /** One attempt at one write. */
  async tryWrite(sizeBytes: number, nodeId = 1): Promise<void> {
    const write = this.#ledger.add(sizeBytes)
    write.acknowledgedMs = await this.call('write', nodeId, write)
  }

  /** Resolves when so many writes are acknowledged. It retries as a client does. */
  async write(count: number, sizeBytes = 200, nodeId = 1): Promise<void> {
    let left = count
    const work = async (): Promise<void> => {
      while (left-- > 0) {
        const write = this.#ledger.add(sizeBytes)
        write.acknowledgedMs = await retried(() => this.call('write', nodeId, write))
      }
    }
    await Promise.all(Array.from({ length: CONCURRENT_WRITES }, work))
  }

  /** The writes that were acknowledged before a time, and that the node lacks. */
  async lost(nodeId = 1, beforeMs: number = Number.POSITIVE_INFINITY): Promise<number[]> {
    const { writes } = this.#ledger
    const missing = await retried(() => this.call('missing', nodeId, writes))
    return missing.filter(n => writes[n].acknowledgedMs < beforeMs)
  }

  async expectAllWrites(nodeId = 1): Promise<void> {
    assert.deepEqual(await this.lost(nodeId), [], 'acknowledged writes are lost')
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exited
  }
}

export async function retried<T>(call: () => Promise<T>): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await call()
    } catch (error) {
      if (!(error as MetastoreError).retryable || retries === RETRIES_MAX) throw error
      await sleep(RETRY_PAUSE_MS)
    }
  }
}
