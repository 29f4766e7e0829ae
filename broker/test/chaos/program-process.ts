/** One process of a real client, which prints its operations. */
import { now, type Span } from '../history/events.ts'
import { Child } from './child.ts'
import type { Journal } from './journal.ts'

export interface ProcessSettings<E> {
  readonly name: string
  readonly command: readonly string[]
  /** Becomes its last argument, as JSON. */
  readonly settings: object
  readonly logFile: string
  readonly journal: Journal
  readonly onEvent: (event: E) => void
}

export class ProgramProcess<E extends Span> {
  readonly #child: Child
  #isKilled = false

  constructor({ name, command, settings, logFile, journal, onEvent }: ProcessSettings<E>) {
    const startedAt = now()
    const onLine = (line: string): void => {
      try {
        const event = JSON.parse(line) as E
        if (event.start < startedAt || event.end > now()) throw new Error('its clock is another')
        onEvent(event)
      } catch (error) {
        // The last line of a killed program may be cut off.
        if (!this.#isKilled) journal.problem(`${name} has printed ${line}: ${error}`)
      }
    }
    this.#child = new Child([...command, JSON.stringify(settings)], { logFile, onLine })
    void this.#child.ended.then(status => {
      if (this.#isKilled || (this.#child.isEnding && status === 0)) return
      journal.problem(`${name} has ended with ${status}: see ${logFile}`)
    })
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.signal(signal)
  }

  /** Lets it finish what it has begun. */
  async stop(): Promise<void> {
    await this.#child.end('stdin')
  }

  async kill(): Promise<void> {
    this.#isKilled = true
    await this.#child.end('SIGKILL')
  }
}
