/** The paths that people write in configs and flags: relative, with `~`, or as URLs. */
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { invalidRequest } from '../../codec/errors.ts'
import { isForeignPath } from '../../shared/system/disk.ts'
import { isUrl, pathOfUrl, type Role, unlessDataIsIn, type Warn } from '../options/directories.ts'

const FAULTS: readonly (readonly [Pick<RegExp, 'test'>, string])[] = [
  [/^~[^/]/, 'begins with "~" and a name; write the whole path, or ~/ for your own home'],
  [/^\s|\s$/, 'begins or ends with white space; remove it'],
  [/[\p{Cc}\u200b\ufeff]/u, 'has a control character or an invisible one; remove it'],
  [{ test: isForeignPath }, 'is a path of Windows; write it with "/"'],
  [/[,;]$/, 'ends with "," or ";"; remove it, or add a "/" if it belongs to the name'],
  [/^["']|["']$/, 'has a quote as a part of its name; remove it'],
]

/** The absolute path. @param name of the field or flag, for messages */
export function pathFrom(base: string, text: string, name: string): string {
  const fault = FAULTS.find(([pattern]) => pattern.test(text))
  if (fault !== undefined) throw invalidRequest(`${name} ${fault[1]}`)
  return /^~(\/|$)/.test(text) ? resolve(join(homedir(), text.slice(1))) : resolve(base, text)
}

/** The directory of a dataDir, or of a bucket that begins with `file:`. */
export function directoryFrom(base: string, text: string, role: Role): string {
  if (isUrl(text)) return pathOfUrl(text, role)
  return pathFrom(base, text.replace(/^file:/, ''), role)
}

/** The value of --bucket. A shell does not replace the `~` of `file:~/bucket`. */
export function bucketOfFlag(text: string, warn: Warn): string {
  if (!/^file:./s.test(text)) return text
  const literal = [resolve(text.slice('file:'.length))]
  const read = (): string => directoryFrom('.', text, 'objectStore')
  return `file:${unlessDataIsIn(literal, 'objectStore', warn, read)}`
}
