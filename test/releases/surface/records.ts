/**
 * The recorded surfaces. The file of a version has its differences from the version before: a line
 * that begins with `+` is added to the surface, and one with `-` is removed.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const RECORDS = join(import.meta.dirname, '../../../../test/releases/surface')

const fileOf = (version: string): string => join(RECORDS, `${version}.txt`)
const compareVersions = (a: string, b: string): number =>
  a.localeCompare(b, 'en', { numeric: true })

/** The whole surface of each version, the oldest first. */
export function readRecords(): Map<string, string[]> {
  const versions = readdirSync(RECORDS).flatMap(name => /^(.+)\.txt$/.exec(name)?.[1] ?? [])
  const surface = new Set<string>()
  const records = new Map<string, string[]>()
  for (const version of versions.sort(compareVersions)) {
    for (const line of readFileSync(fileOf(version), 'utf8').split('\n').filter(Boolean)) {
      const text = line.slice(1)
      const fits = line[0] === '-' ? surface.delete(text) : line[0] === '+' && !surface.has(text)
      if (!fits)
        throw new Error(`${fileOf(version)} does not follow from the version before: ${line}`)
      if (line[0] === '+') surface.add(text)
    }
    records.set(version, [...surface].sort())
  }
  return records
}

/** Writes the files of all versions, because a change of one changes the differences of the next. */
export function writeRecords(records: ReadonlyMap<string, readonly string[]>): void {
  let before = new Set<string>()
  for (const version of [...records.keys()].sort(compareVersions)) {
    const after = new Set(records.get(version))
    const changed = [...new Set([...before, ...after])].filter(
      line => before.has(line) !== after.has(line),
    )
    const lines = changed.sort().map(line => `${after.has(line) ? '+' : '-'}${line}\n`)
    writeFileSync(fileOf(version), lines.join(''))
    before = after
  }
}
