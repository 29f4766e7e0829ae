/** Counts what one round of a rule deletes, so that the round can say it in one line of the log. */
import type { Logger } from 'waymark'

/** A line has at most so many names, each cut to this length. */
const NAMES_MAX = 100
const NAME_LENGTH_MAX = 256

/** The word by which the lines of the broker's rules, and of the store's, are found in a log. */
type Message = `${string}${'deleted' | 'aborted'}${string}`

/** A logger that takes warnings, errors and the lines of deletions. */
export function quietLogger(logger: Logger): Logger {
  return {
    debug() {},
    info(details, message) {
      if (/deleted|aborted/.test(message)) logger.info(details, message)
    },
    warn: (details, message) => logger.warn(details, message),
    error: (details, message) => logger.error(details, message),
  }
}

export class Deletions {
  readonly #message: string
  readonly #field: string
  readonly #counts = new Map<string, number>()
  #count = 0

  /** @param field of the log line that lists the names, such as `topics` */
  constructor(message: Message, field: string) {
    this.#message = message
    this.#field = field
  }

  /** Call it when the deletion is committed. @param name of the topic, group or id */
  add(name: string, count = 1): void {
    if (count <= 0) return
    this.#count += count
    const before = this.#counts.get(name)
    if (before === undefined && this.#counts.size === NAMES_MAX) return
    this.#counts.set(name, (before ?? 0) + count)
  }

  /** Logs nothing if nothing was deleted. `unnamed` is the part of `count` beyond the list. */
  log(logger: Logger): void {
    if (this.#count === 0) return
    // Clients choose the names, so they are only values: never keys, or a part of the message.
    const names = Array.from(this.#counts, ([name, count]) => {
      return { name: name.slice(0, NAME_LENGTH_MAX), count }
    })
    const unnamed = names.reduce((rest, { count }) => rest - count, this.#count)
    const details = { count: this.#count, [this.#field]: names, ...(unnamed > 0 && { unnamed }) }
    logger.info(details, this.#message)
  }
}
