/** A root, a broker's certificate of it, and the files by which clients log in. */
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { authority, type Issued, issue, type Wishes } from '../../../test/support/authority.ts'
import type { Login } from '../support/login.ts'
import { CERTIFICATES } from './certificates.ts'

export const ROOT: Issued = authority('root', { days: [-1, 90] })
export const SERVER: { key: string; cert: string } = serverWith({})

export function serverWith(wishes: Wishes): { key: string; cert: string } {
  const { key, cert } = issue('broker', { by: ROOT, ...wishes })
  return { key, cert }
}

/** @returns the path of a new file, which is removed when the process ends */
export function fileOf(content: string | Buffer): string {
  const path = join(dirname(CERTIFICATES.caFile), randomUUID())
  writeFileSync(path, content)
  return path
}

export const TRUSTING: Login = { caFile: fileOf(ROOT.cert) }

export function loginOf(own: Issued, ...chain: Issued[]): Login {
  const certs = [own, ...chain].map(({ cert }) => cert)
  return { ...TRUSTING, keyFile: fileOf(own.key), certFile: fileOf(certs.join('')) }
}
