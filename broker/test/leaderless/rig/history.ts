/** The events of a run. Timing decides them, so a failure may not come again, and keeps them. */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** The error has the last events too, because CI may keep only the output. */
const EVENTS_SHOWN = 60

export interface Event {
  readonly type: string
  readonly [field: string]: unknown
}

export type Note = (event: Event) => void

export class History {
  readonly events: Event[] = []
  readonly note: Note = event => void this.events.push({ at: Date.now(), ...event })

  /** The number of events that have these fields. */
  count(fields: Partial<Event>): number {
    const wanted = Object.entries(fields)
    return this.events.filter(event => wanted.every(([name, is]) => event[name] === is)).length
  }
}

/** @throws Error that names the file of the history, if `run` fails */
export async function withHistory<T>(run: (history: History) => Promise<T>): Promise<T> {
  const history = new History()
  try {
    return await run(history)
  } catch (cause) {
    const file = join(mkdtempSync(join(tmpdir(), 'waymark-history-')), 'events.ndjson')
    const lines = history.events.map(event => `${JSON.stringify(event)}\n`)
    writeFileSync(file, lines.join(''))
    const last = lines.slice(-EVENTS_SHOWN).map(line => line.slice(0, 300).trimEnd())
    const head = `${cause}\nThe history is in ${file}, and ends with:`
    throw new Error([head, ...last].join('\n'), { cause })
  }
}
