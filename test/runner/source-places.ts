/**
 * Turns places in compiled files into places in their sources, for the reports of failed tests.
 * With --enable-source-maps every process and thread would read the maps of the bundles instead.
 */
import { existsSync, readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { dirname, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

export interface Place {
  file: string
  /** Counts from 1, as does the column. */
  line: number
  column: number
}

const COMPILED_PLACE = /((?:file:\/\/)?\/[^\s():]+\.c?js):(\d+):(\d+)/g

const maps = new Map<string, SourceMap | undefined>()

function mapOf(file: string): SourceMap | undefined {
  if (!maps.has(file)) {
    const path = `${file}.map`
    const payload = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined
    maps.set(file, payload && new SourceMap(payload))
  }
  return maps.get(file)
}

/** @returns undefined for a file without a map */
export function sourcePlaceOf({ file, line, column }: Place): Place | undefined {
  const path = file.startsWith('file:') ? fileURLToPath(file) : file
  const entry = mapOf(path)?.findEntry(line - 1, column - 1)
  if (entry === undefined || !('originalSource' in entry) || !entry.originalSource) return undefined
  return {
    file: resolve(dirname(path), entry.originalSource),
    line: entry.originalLine + 1,
    column: entry.originalColumn + 1,
  }
}

export function withSourcePlaces(text: string): string {
  return text.replace(COMPILED_PLACE, (compiled, file, line, column) => {
    const place = sourcePlaceOf({ file, line: Number(line), column: Number(column) })
    return place === undefined ? compiled : `${place.file}:${place.line}:${place.column}`
  })
}

/** Rewrites the stack of an error, and those of the errors within it. */
export function rewriteStacks(error: unknown, seen = new Set<unknown>()): void {
  if (typeof error !== 'object' || error === null || seen.has(error)) return
  seen.add(error)
  const { stack, cause, actual, errors } = error as Record<string, unknown>
  if (typeof stack === 'string') Reflect.set(error, 'stack', withSourcePlaces(stack))
  for (const inner of [cause, actual, ...(Array.isArray(errors) ? errors : [])]) {
    rewriteStacks(inner, seen)
  }
}
