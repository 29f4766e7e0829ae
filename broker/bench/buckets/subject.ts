/** A process that is measured (run-subject.ts): its CPU time, and its full collections. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { MetastoreOptions } from '../../../src/index.ts'
import { answerOf } from '../broker-process.ts'
import type { SubjectCalls } from './run-subject.ts'
import { KINDS, type ThreadTimes } from './thread-times.ts'

const PROGRAM = fileURLToPath(new URL('./run-subject.js', import.meta.url))

export type Bucket = Pick<MetastoreOptions, 'objectStore' | 's3'>

export interface SubjectSettings {
  /** Absent: this build. */
  readonly checkout?: string | undefined
  /** It exists, and is the subject's own. */
  readonly directory: string
  readonly bucket: Bucket
}

/** The cost of a round. */
export interface Spent {
  readonly cpuMs: ThreadTimes
  /** On all threads. */
  readonly fullCollections: number
}

export class Subject {
  readonly #child: ChildProcess
  readonly #exited: Promise<unknown>
  /** The file in which V8 writes a line for each collection. */
  readonly #trace: string

  private constructor(child: ChildProcess, trace: string) {
    this.#child = child
    this.#exited = once(child, 'exit')
    this.#trace = trace
  }

  static async start(settings: SubjectSettings): Promise<Subject> {
    const trace = join(settings.directory, 'collections.txt')
    await using file = await open(trace, 'a')
    const child = fork(PROGRAM, [JSON.stringify(settings)], {
      execArgv: ['--trace-gc'],
      stdio: ['ignore', file.fd, 'inherit', 'ipc'],
    })
    const subject = new Subject(child, trace)
    await answerOf(child)
    return subject
  }

  /** One call at a time. @throws Error when the process ends */
  async call<N extends keyof SubjectCalls>(
    name: N,
    amount = 0,
  ): Promise<Awaited<ReturnType<SubjectCalls[N]>>> {
    this.#child.send([name, amount])
    const answer = await answerOf(this.#child)
    return (answer as { value: Awaited<ReturnType<SubjectCalls[N]>> }).value
  }

  async measure(work: () => Promise<unknown>): Promise<Spent> {
    const before = await this.#spent()
    await work()
    const { cpuMs, fullCollections } = await this.#spent()
    for (const kind of KINDS) cpuMs[kind] -= before.cpuMs[kind]
    return { cpuMs, fullCollections: fullCollections - before.fullCollections }
  }

  async close(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exited
  }

  async #spent(): Promise<Spent> {
    const cpuMs = await this.call('times')
    const trace = await readFile(this.#trace, 'latin1')
    return { cpuMs, fullCollections: trace.split('Mark-Compact').length - 1 }
  }
}
