/** A tour is a page with `bash` blocks, and the main lines of what they print as `output` blocks. */
import assert from 'node:assert/strict'
import { snippetsOf } from './snippets.ts'

const linesOf = (text: string): string[] =>
  text
    .replace(/[0-9a-f-]{36}/g, '<id>')
    .trimEnd()
    .split('\n')

/**
 * Runs the commands in their order. Each line of an `output` block must have been printed.
 * @param run resolves with what a block has printed
 */
export async function runTour(tour: string, run: (code: string) => Promise<string>): Promise<void> {
  let printed: string[] = []
  for (const { language, code } of snippetsOf(tour)) {
    if (language === 'bash') printed = linesOf(await run(code))
    if (language !== 'output') continue
    for (const line of linesOf(code)) {
      assert.ok(printed.includes(line), `"${line}" is not in:\n${printed.join('\n')}`)
    }
  }
}
