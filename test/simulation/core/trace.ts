/** What happened, line by line; costs nothing while nobody keeps it. */
import type { Logger } from '../../../src/main/base/logger.ts'

export type Trace = (line: () => string) => void

export const NO_TRACE: Trace = () => {}

export class Transcript {
  readonly lines: string[] = []
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  readonly trace: Trace = line => {
    this.lines.push(`${this.#nowMs().toFixed(2).padStart(9)}  ${line()}`)
  }
}

/** A logger that adds a node's lines to the trace. */
export function logTo(trace: Trace, nodeId: number): Logger {
  const say = (details: object, message: string): void =>
    trace(() => `node ${nodeId}: ${message} ${textOf(details)}`)
  return { debug: say, info: say, warn: say, error: say }
}

function textOf(details: object): string {
  return JSON.stringify(details, (_, value: unknown) =>
    value instanceof Error ? value.message : value,
  )
}
