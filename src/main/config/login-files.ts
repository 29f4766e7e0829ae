/** The files that a broker's config names for its listeners and users. */
import { readFields } from '../options/fields.ts'
import type { ConfigReader, Json } from './config-reader.ts'
import { secretOf } from './text-files.ts'

const TLS_FILES = ['keyFile', 'certFile', 'caFile']

/**
 * Reads the files of passwords. Certificates get absolute paths instead, because the broker reads
 * them again while it runs. Fields of a wrong type are left to the broker's checks.
 */
export function withLoginFiles(fields: Json, reader: ConfigReader): Json {
  const { listeners, users } = fields
  for (const [i, listener] of (Array.isArray(listeners) ? listeners : []).entries()) {
    const tls: unknown = listener?.tls
    if (!isSection(tls)) continue
    for (const file of TLS_FILES.filter(name => name in tls)) {
      tls[file] = reader.pathOf(tls[file], `listeners[${i}].tls.${file}`)
    }
  }
  if (!isSection(users)) return fields
  const passwordFile = (path: unknown, name: string): string =>
    secretOf(reader.file(path, name), name)
  const passwords = Object.entries(users).map(([user, given]) => [
    user,
    isSection(given) ? readFields(given, `users.${user}`, { passwordFile }).passwordFile : given,
  ])
  return { ...fields, users: Object.fromEntries(passwords) }
}

function isSection(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
