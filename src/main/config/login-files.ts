/** The files that a broker's config names for its listeners, users and issuer. */
import { readFields } from '../options/fields.ts'
import type { ConfigReader, Json } from './config-reader.ts'
import { secretOf } from './text-files.ts'

const TLS_FILES = ['keyFile', 'certFile', 'caFile']
const OAUTH_FILES = ['jwksFile', 'caFile']

/**
 * Reads the files of passwords. Certificates and keys get absolute paths instead, because the
 * broker reads them again while it runs. Fields of a wrong type are left to the broker's checks.
 */
export function withLoginFiles(fields: Json, reader: ConfigReader): Json {
  const { listeners, users, oauth } = fields
  const locate = (section: unknown, name: string, files: readonly string[]): void => {
    if (!isSection(section)) return
    for (const file of files.filter(one => one in section)) {
      section[file] = reader.pathOf(section[file], `${name}.${file}`)
    }
  }
  for (const [i, listener] of (Array.isArray(listeners) ? listeners : []).entries()) {
    locate(listener?.tls, `listeners[${i}].tls`, TLS_FILES)
  }
  locate(oauth, 'oauth', OAUTH_FILES)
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
