/** Output of the command: results on stdout, as tables or JSON; progress bars on stderr. */
import { once } from 'node:events'
import { Presets, SingleBar } from 'cli-progress'
import Table from 'cli-table3'
import { printable, printableJson } from '../base/printable.ts'
import { bytesText, timeText } from '../base/units.ts'

/** A long list is printed in tables of this many rows. */
const TABLE_ROWS = 200
const BORDERS = [
  ...['top', 'top-mid', 'top-left', 'top-right', 'bottom', 'bottom-mid', 'bottom-left'],
  ...['bottom-right', 'left', 'left-mid', 'mid', 'mid-mid', 'right', 'right-mid'],
]

export interface OutputFlags {
  readonly json?: boolean
}

let isBarShown = false

/** Prints `value` with --json, and the paragraphs that are not empty without. */
export function print({ json }: OutputFlags, value: unknown, ...paragraphs: string[]): void {
  const lines = paragraphs.filter(Boolean).join('\n\n').split('\n')
  const text = json
    ? printableJson(JSON.stringify(value, null, 2))
    : lines.map(printable).join('\n')
  process.stdout.write(`${text}\n`)
}

/** Waits while the reader of stdout is behind. */
export async function printLine(line: string): Promise<void> {
  if (!process.stdout.write(`${line}\n`)) await once(process.stdout, 'drain')
}

/** Prints a list of any length: as tables, or with --json as one line of JSON for each row. */
export async function printRows(
  { json, limit }: OutputFlags & { readonly limit?: number },
  rows: AsyncIterable<object> | Iterable<object>,
  whenEmpty: string,
): Promise<void> {
  const waiting: object[] = []
  let count = 0
  for await (const row of rows) {
    if (json) await printLine(printableJson(JSON.stringify(row)))
    else {
      const isOtherShape = String(Object.keys(row)) !== String(Object.keys(waiting[0] ?? row))
      if (isOtherShape || waiting.length === TABLE_ROWS)
        await printLine(`${table(waiting.splice(0))}\n`)
      waiting.push(row)
    }
    if (++count === limit) break
  }
  if (!json) await printLine(count === 0 ? whenEmpty : table(waiting))
}

/** A column for each field. For example, `{ logBytes: 2000 }` is "2 kB" below the heading "LOG". */
export function table(rows: readonly object[]): string {
  if (rows.length === 0) return ''
  const head = Object.keys(rows[0]).map(name => labelOf(name).toUpperCase())
  return columns([head, ...rows.map(row => Object.entries(row).map(cellOf))])
}

/** A line for each field, with labels and values as in table(). */
export function properties(fields: object): string {
  return columns(Object.entries(fields).map(field => [labelOf(field[0]), cellOf(field)]))
}

function columns(lines: string[][]): string {
  const chars = { ...Object.fromEntries(BORDERS.map(name => [name, ''])), middle: '  ' }
  const style = { 'padding-left': 0, 'padding-right': 0, border: [] }
  const drawn = new Table({ chars, style })
  drawn.push(...lines)
  return drawn.toString().replace(/ +$/gm, '')
}

function labelOf(name: string): string {
  return name.replace(/(Bytes|At)$/, '').replace(/[A-Z]/g, letter => ` ${letter.toLowerCase()}`)
}

function cellOf([name, value]: [string, unknown]): string {
  if (value === null || value === undefined) return '-'
  if (typeof value === 'number' && name.endsWith('Bytes')) return bytesText(value)
  if (typeof value === 'number' && name.endsWith('At')) return timeText(value)
  if (Array.isArray(value)) return value.map(one => cellOf(['', one])).join(', ') || '-'
  if (typeof value !== 'object') return printable(String(value))
  return 'base64' in value ? `base64:${value.base64}` : printableJson(JSON.stringify(value))
}

/** For something that works, and should be changed. */
export function warn(message: string): void {
  // A progress bar may be on the line, and draws itself again below.
  if (isBarShown) process.stderr.write('\r\x1b[K')
  process.stderr.write(`waymark: warning: ${printable(message)}\n`)
}

/** Adds finished steps, one by default. `note` says what is being done now. */
export type Advance = (steps?: number, note?: string) => void

/**
 * Shows a bar while `work` runs, if stderr is a terminal.
 * @param total steps of the work; undefined: unknown, so only the time is shown
 */
export async function withProgress<T>(
  label: string,
  total: number | undefined,
  work: (advance: Advance) => Promise<T>,
): Promise<T> {
  const share = total === undefined ? '...' : '{bar} {percentage} %'
  const format = `${label} ${share}  {duration_formatted}  {note}`
  // With `linewrap`, the bar changes no mode of the terminal that Ctrl-C would leave behind.
  const options = { format, barsize: 24, clearOnComplete: true, linewrap: true }
  const bar = new SingleBar(options, Presets.shades_classic)
  bar.start(total ?? 1, 0, { note: '' })
  isBarShown = process.stderr.isTTY
  try {
    return await work((steps = 1, note = '') => bar.increment(steps, { note }))
  } finally {
    bar.stop()
    isBarShown = false
  }
}
