/** What happens in a run, and what is wrong. Lines begin with the time that histories have. */
import { now } from '../history/events.ts'

export class Journal {
  readonly problems: string[] = []
  readonly #say: (line: string) => void
  readonly #failure = new AbortController()

  constructor(say: (line: string) => void) {
    this.#say = say
  }

  /** Aborted by the first problem: the run need not go on. */
  get signal(): AbortSignal {
    return this.#failure.signal
  }

  note(what: string): void {
    this.#say(`${now().toFixed()} ${what}`)
  }

  problem(what: unknown): void {
    const text = what instanceof Error ? `${what.stack}` : String(what)
    this.problems.push(text)
    this.note(`PROBLEM ${text}`)
    this.#failure.abort(new Error('the run was ended by its first problem'))
  }
}
