/** The tour has `bash` blocks, and the main lines of what they print as `output` blocks. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../../main/cli/shell.ts'
import { snippetsOf } from './snippets.ts'

/** Each of the page's two parts begins in an empty directory. */
export function partOfTour(part: 'brokers' | 'nodes'): string {
  const page = readFileSync(join(ROOT, 'docs/run/tour.md'), 'utf8')
  const parts = page.split('\n## Nodes without a broker\n')
  assert.equal(parts.length, 2)
  return parts[part === 'brokers' ? 0 : 1]
}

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
