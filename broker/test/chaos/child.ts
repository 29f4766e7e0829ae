/** A process of a chaos run. It does not outlive the run, even if that is interrupted. */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { appendFileSync, closeSync, openSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { Patience } from '../history/patience.ts'

const RUNNING = new Set<Child>()
process.once('exit', () => {
  for (const child of RUNNING) child.signal('SIGKILL')
})

export interface ChildOptions {
  /** Gets its stderr. */
  readonly logFile: string
  /** Gets its stdout. */
  readonly onLine: (line: string) => void
  readonly env?: Readonly<Record<string, string>>
}

export class Child {
  /** Resolves with its exit code or signal, when all its output is read. */
  readonly ended: Promise<number | string>
  /** Its end is no surprise. */
  isEnding = false
  readonly #process: ChildProcessByStdio<Writable, Readable, null>

  constructor([program, ...args]: readonly string[], { logFile, onLine, env }: ChildOptions) {
    const log = openSync(logFile, 'a')
    const child = spawn(program, args, {
      env: { ...process.env, ...env },
      stdio: ['pipe', 'pipe', log],
    }) as ChildProcessByStdio<Writable, Readable, null>
    closeSync(log)
    this.#process = child
    RUNNING.add(this)
    for (const source of [child, child.stdin]) {
      source.on('error', (error: Error) => appendFileSync(logFile, `${error}\n`))
    }
    createInterface({ input: child.stdout }).on('line', onLine)
    this.ended = new Promise(resolve => {
      child.once('close', (code, signal) => {
        RUNNING.delete(this)
        resolve(code ?? `${signal}`)
      })
    })
  }

  get pid(): number | undefined {
    return this.#process.pid
  }

  write(text: string): void {
    this.#process.stdin.write(text)
  }

  signal(signal: NodeJS.Signals): void {
    this.#process.kill(signal)
  }

  /** Ends it by a signal or by closing its stdin. If that takes too long, it is killed. */
  async end(how: 'SIGKILL' | 'SIGTERM' | 'stdin'): Promise<number | string> {
    this.isEnding = true
    if (how === 'stdin') this.#process.stdin.end()
    else this.signal(how)
    using _ = new Patience(
      () => `the end of ${this.#process.spawnargs.join(' ')}`,
      () => this.signal('SIGKILL'),
    )
    return await this.ended
  }
}
