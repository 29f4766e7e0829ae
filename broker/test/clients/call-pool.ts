/**
 * The processes of a program that carries out calls, as program-client.ts describes. A process is
 * used again after its call, because starting one, above all a JVM, costs more than most calls.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { LOGINS, type Login, rdkafkaSettingsOf } from '../support/login.ts'
import { BOUNDED, END_OF_TOPIC } from './programs.ts'

const RUNNING = new Set<ChildProcessWithoutNullStreams>()
process.once('exit', () => {
  for (const child of RUNNING) child.kill('SIGKILL')
})

export class CallPool {
  readonly #command: readonly string[]
  readonly #idle: CallProcess[] = []

  constructor(command: readonly string[]) {
    this.#command = command
  }

  /**
   * @param onEnd called when a consumer reaches the end of a topic for the first time
   * @throws Error that has the program's stderr
   */
  async call<T>(call: readonly unknown[], onEnd?: () => void): Promise<T> {
    const chosen = this.#idle.pop() ?? new CallProcess(this.#command)
    const login = LOGINS.get(call[1] as string)
    if (login !== chosen.login) await chosen.call(['log_in', rdkafkaSettingsOf(login)])
    chosen.login = login
    const answer = await chosen.call(call, onEnd)
    this.#idle.push(chosen)
    return JSON.parse(answer) as T
  }
}

class CallProcess {
  /** The call `log_in` has told the program to produce and consume in this way. */
  login: Login | undefined
  readonly #child: ChildProcessWithoutNullStreams
  readonly #lines: AsyncIterator<string>
  readonly #closed: Promise<unknown>
  #errors = ''

  constructor([program, ...args]: readonly string[]) {
    const child = spawn(program, args)
    this.#child = child
    RUNNING.add(child)
    this.#closed = new Promise(resolve => child.once('close', resolve))
    child.once('exit', () => RUNNING.delete(child))
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
    const note = (text: unknown): void => {
      this.#errors += text
    }
    child.on('error', note)
    child.stdin.on('error', note)
    child.stderr.on('data', note)
    // An idle process must not keep the test alive. During a call, its timer does.
    child.unref()
    for (const pipe of [child.stdin, child.stdout, child.stderr]) (pipe as Socket).unref()
  }

  async call(call: readonly unknown[], onEnd?: () => void): Promise<string> {
    const timer = setTimeout(() => this.#child.kill(BOUNDED.killSignal), BOUNDED.timeout)
    try {
      this.#errors = ''
      this.#child.stdin.write(`${JSON.stringify(call)}\n`)
      let line = await this.#lines.next()
      if (line.value === END_OF_TOPIC) onEnd?.()
      while (line.value === END_OF_TOPIC) line = await this.#lines.next()
      if (!line.done) return line.value
      await this.#closed
      throw new Error(`${call[0]} failed in ${this.#child.spawnargs.at(-1)}: ${this.#errors}`)
    } finally {
      clearTimeout(timer)
    }
  }
}
