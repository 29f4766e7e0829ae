/**
 * Turns places in compiled files into places in their sources, for the reports of failed tests.
 * With --enable-source-maps every process and thread would read the maps of the bundles instead.
 */
import { existsSync, readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { dirname, join } from 'node:path'

const ROOT = join(import.meta.dirname, '../../..')
/** Without the project's root, which a terminal shows in another colour. */
const COMPILED_PLACE = /(\.build\/[\w./-]+\.c?js):(\d+):(\d+)/g

const maps = new Map<string, SourceMap | undefined>()

function mapOf(file: string): SourceMap | undefined {
  if (!maps.has(file)) {
    const path = join(ROOT, `${file}.map`)
    const payload = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined
    maps.set(file, payload && new SourceMap(payload))
  }
  return maps.get(file)
}

/** A place in a file without a map stays as it is. */
export function withSourcePlaces(text: string): string {
  return text.replace(COMPILED_PLACE, (compiled, file, line, column) => {
    const entry = mapOf(file)?.findEntry(line - 1, column - 1)
    if (entry === undefined || !('originalSource' in entry) || !entry.originalSource)
      return compiled
    const source = join(dirname(file), entry.originalSource)
    return `${source}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
  })
}
