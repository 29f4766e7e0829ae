/** The certificates of this test process. Their files are removed when it ends. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Certificates, makeCertificates } from './openssl.ts'

/** Each call makes another authority. */
export function newCertificates(): Certificates {
  const folder = mkdtempSync(join(tmpdir(), 'waymark-certificates-'))
  process.once('exit', () => rmSync(folder, { recursive: true }))
  return makeCertificates(folder)
}

export const CERTIFICATES: Certificates = newCertificates()
