/** Joins the events of the files' runs into one report, with the slowest files and one summary. */
import { PassThrough } from 'node:stream'
import { spec, type TestEvent } from 'node:test/reporters'
import { withSourcePlaces } from './source-places.ts'

const SLOWEST_SHOWN = 10
/** A line of the summary of a run. */
const COUNT = /^(tests|suites|pass|fail|cancelled|skipped|todo|duration_ms) ([\d.]+)$/

export class Report {
  hasFailures = false
  readonly #events = new PassThrough({ objectMode: true })
  readonly #counts = new Map<string, number>()
  readonly #durations: { source: string; ms: number }[] = []
  readonly #startedAt = performance.now()
  /** The events of a lone file are printed as they come, those of several when a file ends. */
  readonly #isLive: boolean

  constructor(files: number, output: NodeJS.WritableStream) {
    this.#isLive = files === 1
    const texts = this.#events.compose(new spec())
    texts.map((text: unknown) => withSourcePlaces(String(text))).pipe(output)
  }

  /** Resolves when the file's run has ended. */
  async add(source: string, events: AsyncIterable<TestEvent>): Promise<void> {
    const startedAt = performance.now()
    const held: TestEvent[] = []
    for await (const event of events) {
      if (this.#takeSummary(event)) continue
      if (event.type === 'test:fail') this.hasFailures = true
      if (this.#isLive) this.#events.write(event)
      else held.push(event)
    }
    for (const event of held) this.#events.write(event)
    this.#durations.push({ source, ms: performance.now() - startedAt })
  }

  end(): void {
    if (this.#durations.length > SLOWEST_SHOWN) {
      const slowest = this.#durations.toSorted((a, b) => b.ms - a.ms).slice(0, SLOWEST_SHOWN)
      for (const { source, ms } of slowest)
        this.#say(`slowest: ${Math.round(ms / 1000)} s ${source}`)
    }
    this.#counts.set('duration_ms', Math.round(performance.now() - this.#startedAt))
    for (const [name, count] of this.#counts) this.#say(`${name} ${count}`)
    this.#events.end()
  }

  /** @returns whether the event is a part of a file's summary */
  #takeSummary(event: TestEvent): boolean {
    // Node 22 and later tell the counts once more in this event.
    if ((event.type as string) === 'test:summary') return true
    if (event.type !== 'test:diagnostic' || event.data.file !== undefined) return false
    const [, name, count] = COUNT.exec(event.data.message) ?? []
    if (name === undefined) return false
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + Number(count))
    return true
  }

  #say(message: string): void {
    this.#events.write({ type: 'test:diagnostic', data: { nesting: 0, message, level: 'info' } })
  }
}
