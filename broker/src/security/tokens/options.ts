/** The option `oauth`: docs/broker/security.md. No error shows a URL, which may have a secret. */
import { checkProxy, isLoopback } from 'waymark/internal'
import {
  boolean,
  type Check,
  duration,
  invalid,
  object,
  optional,
  withDefault,
  written,
} from '../../base/checks.ts'
import type { CheckedListener } from '../logins/listener-options.ts'

/**
 * The issuer whose tokens the listeners with OAUTHBEARER accept. A token is a JWT that is signed by
 * RSA, ECDSA or Ed25519, and has `exp`. Its `nbf` may be 30 s ahead of the broker's clock. The
 * client's SASL extensions are ignored.
 */
export interface OAuthOptions {
  /** A token's `iss` must be exactly this. */
  issuer: string
  /** A token's `aud`, or its `audienceClaim`, must have this, or one of these. */
  audience: string | readonly string[]
  /** The claim that names a token's recipient, such as `client_id` for Cognito. Default: `aud`. */
  audienceClaim?: string
  /**
   * The address of the issuer's public keys, as a JSON Web Key Set. A fetch takes at most 4 s and
   * 1 MiB, and follows no redirect. The broker also starts while the issuer is unreachable.
   */
  jwksUrl?: string
  /** Instead of `jwksUrl`: a file with that set. */
  jwksFile?: string
  /**
   * A file with the bearer token that `jwksUrl` wants, such as that of a Kubernetes service
   * account. It is read for each fetch, so the token may rotate. Default: none is sent.
   */
  jwksTokenFile?: string
  /**
   * URL of a proxy for `jwksUrl` that supports CONNECT, with its credentials if it needs any.
   * Default: none, whatever HTTPS_PROXY says.
   */
  proxy?: string
  /** The authorities, as PEM, to trust for `jwksUrl` and its proxy. Default: those of Node. */
  caFile?: string
  /** Allows a `jwksUrl` without TLS beyond loopback, where others can swap keys. Default false. */
  insecure?: boolean
  /** The claim that names the user. Default: `sub`. */
  principalClaim?: string
  /**
   * The interval at which the keys are fetched again, which drops those that the issuer has
   * revoked. A token that matches no known key triggers a fetch at once: three times in a row, then
   * once in 5 s. Default 300 000 ms.
   */
  refreshMs?: number
}

export interface CheckedOAuth {
  readonly issuer: string
  readonly audience: string[]
  readonly audienceClaim: string
  readonly jwksUrl: string | undefined
  readonly jwksFile: string | undefined
  readonly jwksTokenFile: string | undefined
  readonly proxy: string | undefined
  readonly caFile: string | undefined
  readonly insecure: boolean
  readonly principalClaim: string
  readonly refreshMs: number
}

const FIELDS = object<CheckedOAuth>({
  issuer: textFor("the tokens' iss"),
  audience: written('text', audiences),
  audienceClaim: withDefault('aud', textFor('the name of a claim')),
  jwksUrl: optional(written('text', webAddress)),
  jwksFile: optional(written('path', textFor('a path'))),
  jwksTokenFile: optional(written('path', textFor('a path'))),
  proxy: optional(written('secret', checkProxy)),
  caFile: optional(written('path', textFor('a path'))),
  insecure: withDefault(false, boolean),
  principalClaim: withDefault('sub', textFor('the name of a claim')),
  refreshMs: withDefault(300_000, duration(1000)),
})

export const checkOAuth: Check<CheckedOAuth> = written(FIELDS.form, (value, name) => {
  const oauth = FIELDS(value, name)
  const { jwksUrl, jwksFile, proxy, caFile, insecure } = oauth
  if (jwksUrl === undefined && jwksFile === undefined) {
    throw invalid(`${name} needs jwksUrl or jwksFile: the issuer's public keys`)
  }
  if (jwksUrl !== undefined && jwksFile !== undefined) {
    throw invalid(`${name}.jwksUrl and jwksFile are both given; remove one`)
  }
  for (const field of ['jwksTokenFile', 'proxy'] as const) {
    if (oauth[field] === undefined || jwksUrl !== undefined) continue
    throw invalid(`${name}.${field} is given, but no jwksUrl; remove it`)
  }
  const url = jwksUrl === undefined ? undefined : new URL(jwksUrl)
  if (caFile !== undefined && url?.protocol !== 'https:') {
    throw invalid(`${name}.caFile is given, but no jwksUrl with https; remove it`)
  }
  const isLocal = proxy === undefined && url && isLoopback(url.hostname.replace(/[[\]]/g, ''))
  if (url?.protocol === 'http:' && !insecure && !isLocal) {
    const advice = 'use https, or set insecure'
    throw invalid(`${name}.jwksUrl has no TLS, so others could swap the keys; ${advice}`)
  }
  return oauth
})

/** The option and the mechanism need each other. */
export function expectIssuerFor(
  oauth: CheckedOAuth | undefined,
  listeners: readonly CheckedListener[],
): void {
  const index = listeners.findIndex(({ sasl }) => sasl?.includes('OAUTHBEARER'))
  if (oauth === undefined && index >= 0) {
    throw invalid(`listeners[${index}].sasl has OAUTHBEARER, which needs the option oauth`)
  }
  if (oauth !== undefined && index < 0) {
    throw invalid('oauth is given, but no listener takes tokens; add OAUTHBEARER to its sasl')
  }
}

function textFor(meaning: string): Check<string> {
  return written('text', (value, name) => {
    if (typeof value === 'string' && value !== '' && value === value.trim()) return value
    throw invalid(`${name} must be ${meaning}: text that is not empty, without spaces around it`)
  })
}

function audiences(value: unknown, name: string): string[] {
  const check = textFor("a value of the tokens' aud")
  if (!Array.isArray(value) || value.length === 0) return [check(value, name)]
  return Array.from(value, (one, i) => check(one, `${name}[${i}]`))
}

function webAddress(value: unknown, name: string): string {
  const url = typeof value === 'string' && URL.canParse(value) ? new URL(value) : undefined
  if (url?.protocol === 'https:' || url?.protocol === 'http:') return url.href
  throw invalid(`${name} must be a URL that begins with https://; a path belongs into jwksFile`)
}
