/**
 * The subject of a client's certificate as text. Kafka's is that of Java's X500Principal.getName():
 * RFC 2253, the last part first, with nine names of attributes and numbers for all others.
 *
 * ACLs may also have the spelling of Java 17, which takes all strings for UTF-8, or OpenSSL's,
 * which brokers up to 0.3.0 used. So a client has up to three.
 */
import type { X509Certificate } from 'node:crypto'
import { type Element, elementsOf, fieldsOf, oidOf } from 'waymark/internal'

const KEYWORDS: Readonly<Record<string, string | undefined>> = {
  '2.5.4.3': 'CN',
  '2.5.4.6': 'C',
  '2.5.4.7': 'L',
  '2.5.4.8': 'ST',
  '2.5.4.9': 'STREET',
  '2.5.4.10': 'O',
  '2.5.4.11': 'OU',
  '0.9.2342.19200300.100.1.1': 'UID',
  '0.9.2342.19200300.100.1.25': 'DC',
}

type Decode = (bytes: Buffer) => string

const utf8: Decode = bytes => bytes.toString()
const latin1: Decode = bytes => bytes.toString('latin1')
const utf16: Decode = bytes => new TextDecoder('utf-16be', { ignoreBOM: true }).decode(bytes)

/** By tag: UTF8String, PrintableString, T61String, IA5String, GeneralString and BMPString. */
const STRINGS: Readonly<Record<number, Decode | undefined>> = {
  12: utf8,
  19: latin1,
  20: latin1,
  22: latin1,
  27: latin1,
  30: utf16,
}

/** @returns Kafka's first, and each once; none for an empty subject @throws RangeError: no DER */
export function spellingsOfSubject(certificate: X509Certificate): string[] {
  const parts = elementsOf(fieldsOf(certificate.raw).subject.content).reverse()
  const inJava = (decode?: Decode): string =>
    parts
      .map(part =>
        elementsOf(part.content)
          .map(one => attributeText(one, decode))
          .join('+'),
      )
      .join(',')
  // Node has a line for each part.
  const lines = (certificate.subject ?? '').split('\n')
  const inOpenSsl = lines.reverse().join(',').replaceAll(' + ', '+')
  return [...new Set([inJava(), inJava(utf8), inOpenSsl])].filter(text => text !== '')
}

/** @param decode for all types of strings, in place of their own */
function attributeText({ content }: Element, decode: Decode | undefined): string {
  const [type, value] = elementsOf(content)
  const oid = oidOf(type)
  const [keyword, own] = [KEYWORDS[oid], STRINGS[value.tag]]
  if (keyword === undefined || own === undefined) {
    return `${keyword ?? oid}=#${value.whole.toString('hex')}`
  }
  const escaped = (decode ?? own)(value.content)
    .replace(/[,=+<>#;"\\]/g, '\\$&')
    .replaceAll('\0', '\\00')
    .replace(/^[ \r]+|(?<![ \r])[ \r]+$/g, blanks => blanks.replace(/[ \r]/g, '\\$&'))
  return `${keyword}=${escaped}`
}

const BLANKS = String.raw`(?:\\[ \r])*`
const LETTER = String.raw`(?:[^,=+<>#;"\\ \r]|\\[,=+<>#;"\\])`
const TEXT = String.raw`${BLANKS}(?:${LETTER}(?:[ \r]*${LETTER})*${BLANKS})?`
const NAMED = `(?:${Object.values(KEYWORDS).join('|')})=${TEXT}`
const ATTRIBUTE = String.raw`(?:${NAMED}|[\dA-Z.]+=#[\da-f]+)`
const AS_IN_KAFKA = new RegExp(`^User:${ATTRIBUTE}(?:[,+]${ATTRIBUTE})*$`)

/**
 * Whether a further spelling of one subject may mean another subject. It does if it has lost
 * characters, or if Kafka spells some subject so. Names with the character 0 do not count: Java 17
 * writes them for every BMPString, and no authority signs one.
 */
export function mayMeanAnother(principal: string): boolean {
  return principal.includes('\ufffd') || AS_IN_KAFKA.test(principal)
}
