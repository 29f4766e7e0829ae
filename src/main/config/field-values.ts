/**
 * What a written value means. The name of its field decides: `...Ms` is a duration, `...Bytes...`
 * a size. The options' own checks come afterwards, and judge type and range.
 */
import { invalidRequest } from '../../codec/errors.ts'
import type { Warn } from '../options/directories.ts'
import type { Leaf } from './config-tree.ts'
import { bytesOf, hasTwoReadings, millisecondsOf, numberOf } from './quantities.ts'
import { withVariables } from './variables.ts'

const SECRET = /(^|\.)(token|secret|accessKeyId|secretAccessKey|sessionToken|key|cert|ca)$/
const SECRET_OF_BUCKET = /(^|\.)(azure\.(accountKey|sasToken|connectionString)|s3\.proxy)$/
/** A broker's `users` has passwords under any names, or the files of passwords. */
const PASSWORD = /^users\.(?!.+\.passwordFile$)/s
/** Digits in these stay text. */
const TEXT = /(^|\.)(dataDir|objectStore|host|region|endpoint|clusterId|compression|durability)$/
const TEXT_OF_BUCKET = /(^|\.)(azure\.account|s3\.(kmsKeyId|expectedBucketOwner))$/
const RACK = /(^|\.)cluster\.rack$/
const LISTENER_NAME = /^listeners\[\d+\]\.name$/
const NAME_IN_QUOTA = /^quotas\[\d+\]\.(user|clientId)$/
const TEXT_OF_OAUTH = /^oauth\.(issuer|audience(\[\d+\])?|jwksUrl|principalClaim)$/
const FILE = /File$/
const DURATION = /(Ms|Ms\.(min|max)|\.ms)$/
const SIZE = /(Bytes(Max|Min)?|ByteRate|\.bytes)$/
/** The key, value and headers of a record in a broker's `topics` are taken letter by letter. */
const RECORD_DATA = /^topics\..+\.records\[\d+\]\.(key$|value$|headers\.)/
const PRICE = /\.prices\./

/** Slips that YAML takes for a part of the text. */
const SLIPS: readonly (readonly [RegExp, string])[] = [
  [/^[“”„‘’].*[“”‘’]$/s, 'has typographic quotes; use plain ones'],
  [/\s(\/\/|\/\*|;)/, 'seems to have a comment; begin it with " #", or quote the value'],
]

/** The name of a field of a section. A user's own name must not pass for the field of a file. */
export function fieldName(section: string, field: string): string {
  const isMisleading = section === 'users' && field.endsWith('.passwordFile')
  return `${section}.${isMisleading ? JSON.stringify(field) : field}`
}

/**
 * @param name with the names of its sections, as in `cluster.listen.port`
 * @throws INVALID_REQUEST naming the field, never a secret
 */
export function valueOfField(leaf: Leaf, name: string, warn: Warn): unknown {
  const { value, isQuoted } = leaf
  if (leaf.text === '' && !isQuoted) {
    throw invalidRequest(`${name} has no value; give it one, or remove it for the default`)
  }
  const isData = RECORD_DATA.test(name)
  const isPassword = PASSWORD.test(name)
  const isText = isData || isPassword
  if (value === null || (typeof value === 'boolean' && !isText)) return value
  if (FILE.test(name) && typeof value !== 'string' && !isText) return value
  const isSecret = isPassword || SECRET.test(name) || SECRET_OF_BUCKET.test(name)
  if (leaf.isFolded) {
    throw invalidRequest(`${name} goes on in the next line; correct its indentation, or use quotes`)
  }
  const slip = isQuoted ? undefined : SLIPS.find(([pattern]) => pattern.test(leaf.text))
  if (slip !== undefined) throw invalidRequest(`${name} ${slip[1]}`)
  if (isData) return leaf.text
  const text = withVariables(leaf.text, name, isSecret, warn)
  if (isSecret || TEXT.test(name) || FILE.test(name) || LISTENER_NAME.test(name)) return text
  if (TEXT_OF_BUCKET.test(name) || RACK.test(name) || NAME_IN_QUOTA.test(name)) return text
  if (TEXT_OF_OAUTH.test(name)) return text
  if (hasTwoReadings(text) && !PRICE.test(name)) {
    throw invalidRequest(
      `${name} has a "." or "," that may mark thousands or decimals; write it without`,
    )
  }
  // A number would round Kafka's 9223372036854775807.
  if (/^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text))) return text
  return typeof value === 'number' ? value : meaningOf(text.trim(), name)
}

function meaningOf(text: string, name: string): unknown {
  if (/^null$/i.test(text)) return null
  const number = numberOf(text)
  if (number !== undefined) return number
  if (DURATION.test(name)) {
    const advice = 'milliseconds, or a duration such as 500ms, 5s, 10m, 12h or 7d'
    return millisecondsOf(text) ?? refuse(name, advice)
  }
  if (SIZE.test(name)) {
    return bytesOf(text) ?? refuse(name, 'bytes, or a size such as 64 KiB, 32 MiB or 1.5 GB')
  }
  if (/^(true|yes|on)$/i.test(text)) return true
  return /^(false|no|off)$/i.test(text) ? false : text
}

function refuse(name: string, wanted: string): never {
  throw invalidRequest(`${name} must be ${wanted}`)
}
