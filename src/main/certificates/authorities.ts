/**
 * Makes each authority of `ca` the end of a chain, as in Java's trust stores. OpenSSL by itself
 * ends a chain only at a self-signed certificate, and to add that root would let in the clients of
 * all authorities below it.
 */
import type { X509Certificate } from 'node:crypto'
import { clock } from '../../shared/clock.ts'
import { expectTlsFeature } from '../../shared/system/tls.ts'
import type { PemCertificate } from './pem.ts'

/**
 * OpenSSL's settings of trust, which follow a certificate's DER: it is good for servers and for
 * clients. Node's option allowPartialTrustChain does not reach the servers of Node 20.
 */
const TRUSTED = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')

export function hasSigned(signer: X509Certificate, signed: X509Certificate): boolean {
  return signed.checkIssued(signer) && signed.verify(signer.publicKey)
}

/** Whether a peer can get in by this certificate: as its signer, or as the peer's own. */
export function isAuthority(x509: X509Certificate): boolean {
  return x509.ca || x509.subject === x509.issuer
}

/** The text for Node's option `ca`. */
export function trustedText(authorities: readonly PemCertificate[]): string {
  // OpenSSL does not look at the times of such an end of a chain.
  const living = authorities
    .map(({ x509 }) => x509)
    .filter(({ validTo }) => Date.parse(validTo) >= clock.wallMs())
  const blocks = authorities.map(({ text, x509 }) => {
    // The limits of a signer that is named too stay in force, and so do the file's own settings.
    const isEnd = x509.ca && living.includes(x509) && !living.some(one => hasSigned(one, x509))
    if (!isEnd || text.startsWith('-----BEGIN TRUSTED')) return text
    expectTlsFeature('partialChains')
    const lines = Buffer.concat([x509.raw, TRUSTED])
      .toString('base64')
      .replace(/.{1,64}/g, '$&\n')
    return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----`
  })
  return `${blocks.join('\n')}\n`
}
