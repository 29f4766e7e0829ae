/** Reads the certificates of a listener, and checks that they can serve. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import nodeTls, { createSecureContext, type SecureContextOptions } from 'node:tls'
import { readBytes } from 'waymark/internal'
import { invalid } from '../checks.ts'
import type { CheckedTls } from './listener-options.ts'

/** AES-128 takes less CPU time than AES-256, which Node prefers in TLS 1.3. */
const FASTEST_CIPHER = 'TLS_AES_128_GCM_SHA256'

/**
 * @param name of the option
 * @throws MetastoreError INVALID_REQUEST naming the part that is wrong
 */
export function readCertificates(tls: CheckedTls, name: string): SecureContextOptions {
  const read = <T>(part: 'key' | 'cert' | 'ca', parse: (pem: string) => T): [string, T] => {
    const path = tls[`${part}File`]
    const field = `${name}.${part}${path === undefined ? '' : 'File'}`
    const pem = tls[part] ?? readBytes(path as string, field, 'check the path').toString()
    const wanted = part === 'key' ? 'private key without a passphrase' : 'certificate'
    return [pem, explained(`${field} has no ${wanted} in PEM form`, () => parse(pem))]
  }
  const [key, privateKey] = read('key', pem => createPrivateKey({ key: pem, passphrase: '' }))
  const [cert, certificate] = read('cert', pem => new X509Certificate(pem))
  if (!certificate.checkPrivateKey(privateKey)) {
    throw invalid(`${name} has a key that does not belong to its certificate`)
  }
  // Node takes any text for `ca`. For an empty one, it trusts all public authorities.
  const ca = asksForCertificates(tls) && read('ca', pem => new X509Certificate(pem))[0]
  const minVersion = 'TLSv1.2' as const
  const options = { key, cert, ...(ca && { ca }), minVersion, ciphers: ciphers() }
  explained(`${name} cannot be used`, () => createSecureContext(options))
  return options
}

/** The ciphers that Node allows (`--tls-cipher-list`). The fastest of all moves to the front. */
function ciphers(): string {
  const all = nodeTls.DEFAULT_CIPHERS.split(':')
  const others = all.filter(name => name !== FASTEST_CIPHER)
  return (others.length < all.length ? [FASTEST_CIPHER, ...others] : all).join(':')
}

export function asksForCertificates(tls: CheckedTls | undefined): boolean {
  return (tls?.ca ?? tls?.caFile) !== undefined
}

/** OpenSSL's errors name neither the option nor any part of its text. */
function explained<T>(problem: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw invalid(`${problem} (${(error as Error).message})`)
  }
}
