/** A process that is measured (run-subject.ts): its CPU time, and its full collections. */

import { open, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Child } from '../../../bench/harness/child.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import type { MetastoreOptions } from '../../../src/index.ts'
import type { SubjectCalls } from './run-subject.ts'
import { KINDS, type ThreadTimes } from './thread-times.ts'

const PROGRAM = new URL('./run-subject.js', import.meta.url)

/** The file in which V8 writes a line for each collection. */
const TRACE = 'collections.txt'

export type Bucket = Pick<MetastoreOptions, 'objectStore' | 's3'>

export interface SubjectSettings {
  /** Absent: this build. */
  readonly checkout?: string | undefined
  /** It exists, and is the subject's own. */
  readonly directory: string
  readonly bucket: Bucket
}

/** Since the start of the process. */
interface Spent {
  readonly cpuMs: ThreadTimes
  /** On all threads. */
  readonly fullCollections: number
}

export class Subject {
  readonly #child: Child
  readonly #directory: string

  private constructor(child: Child, directory: string) {
    this.#child = child
    this.#directory = directory
  }

  static async start(settings: SubjectSettings): Promise<Subject> {
    await using file = await open(join(settings.directory, TRACE), 'a')
    const child = new Child(PROGRAM, settings, {
      execArgv: ['--trace-gc'],
      stdio: ['ignore', file.fd, 'inherit', 'ipc'],
    })
    await child.answer()
    return new Subject(child, settings.directory)
  }

  /** One call at a time. @throws Error when the process ends */
  async call<N extends keyof SubjectCalls>(
    name: N,
    ...given: Parameters<SubjectCalls[N]>
  ): Promise<Awaited<ReturnType<SubjectCalls[N]>>> {
    return (
      await this.#child.ask<{ value: Awaited<ReturnType<SubjectCalls[N]>> }>([name, ...given])
    ).value
  }

  /** @param work resolves with its MB, lookups or gets */
  async measure(work: () => Promise<number>): Promise<Round> {
    const before = await this.#spent()
    const operations = await work()
    const { cpuMs, fullCollections } = await this.#spent()
    const each = (amount: number): number => (1000 * amount) / operations
    const details = {
      ...Object.fromEntries(KINDS.map(of => [`${of} us`, each(cpuMs[of] - before.cpuMs[of])])),
      'full collections for 1000': each(fullCollections - before.fullCollections),
    }
    return { operations, elapsedMs: cpuMs.all - before.cpuMs.all, details }
  }

  async close(): Promise<void> {
    await this.#child.kill()
    await rm(this.#directory, { recursive: true, force: true })
  }

  async #spent(): Promise<Spent> {
    const cpuMs = await this.call('times')
    const trace = await readFile(join(this.#directory, TRACE), 'latin1')
    return { cpuMs, fullCollections: trace.split('Mark-Compact').length - 1 }
  }
}
