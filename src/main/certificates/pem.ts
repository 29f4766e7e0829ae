/** PEM as people save it. No error shows a part of the text, which may have a key. */
import { X509Certificate } from 'node:crypto'
import { invalidRequest } from '../../codec/errors.ts'

const BEGIN = '-----BEGIN '
const DER_SEQUENCE = 0x30
const LABEL = '(?:TRUSTED |X509 )?CERTIFICATE-----'
const FIRST_LINE = new RegExp(`^[ \\t]*${BEGIN}${LABEL}`)
const LAST_LINES = new RegExp(`^[ \\t]*-----END ${LABEL}`, 'gm')

export interface PemCertificate {
  /** The block, with the text that follows it. */
  readonly text: string
  readonly x509: X509Certificate
}

/**
 * The text of a file in UTF-8 or UTF-16. Comments between its blocks may have any encoding.
 * @throws INVALID_REQUEST for a binary form of keys and certificates
 */
export function pemText(given: Uint8Array, name: string): string {
  const bytes = Buffer.from(given.buffer, given.byteOffset, given.byteLength)
  if (bytes.includes(BEGIN)) return bytes.toString()
  if (bytes[0] === DER_SEQUENCE && bytes[1] >= 0x80) {
    const advice = 'convert it with "openssl x509", "openssl pkey" or "openssl pkcs12"'
    throw invalidRequest(`${name} is DER or PKCS#12, not PEM; ${advice}`)
  }
  const texts = ['utf-16le', 'utf-16be'].map(encoding => new TextDecoder(encoding).decode(bytes))
  return texts.find(text => text.includes(BEGIN)) ?? bytes.toString()
}

/**
 * All certificates of a text, among keys and comments. OpenSSL alone would stop at the first
 * damaged one, and say nothing.
 * @returns at least one
 * @throws INVALID_REQUEST
 */
export function certificatesIn(pem: string, name: string): PemCertificate[] {
  // Files that were joined have a byte order mark each.
  const whole = pem.replace(/^\ufeff/gm, '')
  const blocks = whole.split(/^(?=[ \t]*-----BEGIN )/m).filter(block => FIRST_LINE.test(block))
  if (blocks.length === 0) throw invalidRequest(`${name} has no certificate in PEM form`)
  const certificates = blocks.map((text, i) => {
    try {
      return { text, x509: new X509Certificate(text) }
    } catch (error) {
      const place = `number ${i + 1} of ${blocks.length} is cut short, indented or changed`
      const cause = (error as Error).message
      throw invalidRequest(`${name} has a damaged certificate: ${place} (${cause})`)
    }
  })
  if ((whole.match(LAST_LINES)?.length ?? 0) <= blocks.length) return certificates
  throw invalidRequest(`${name} has a damaged certificate: one lacks its line BEGIN CERTIFICATE`)
}
