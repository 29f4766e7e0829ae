/** Brokers with ACLs, TLS and logins, and the settings with which librdkafka's tests reach them. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { BrokerOptions } from '../../../src/index.ts'
import { CERTIFICATES } from '../../logins/certificates.ts'

const [USER, PASSWORD] = ['tester', 'the password of the suite']
const { caFile: ca, broker: tls, client } = CERTIFICATES
const { certFile, keyFile } = client

export const GUARDED: Pick<BrokerOptions, 'listeners' | 'users' | 'acls'> = {
  listeners: [
    { name: 'plaintext' },
    { name: 'ssl', tls: { ...tls, caFile: ca } },
    { name: 'sasl_ssl', tls, sasl: ['SCRAM-SHA-512'] },
  ],
  users: { [USER]: PASSWORD },
  // The tests expect all rights until they have made a rule, also a rule against themselves.
  acls: { allowIfNoAcls: true },
}

export interface ClientSettings {
  /** Lines of test.conf. */
  readonly config: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

/**
 * @param listener one of GUARDED; its name is librdkafka's security.protocol
 * @param folder gets the certificates in the further encodings that test 0097 tries
 */
export async function settingsFor(listener: string, folder: string): Promise<ClientSettings> {
  if (listener === 'plaintext') return { config: [], env: {} }
  const openssl = async (name: string, ...args: string[]): Promise<string> => {
    await promisify(execFile)('openssl', [...args, '-out', join(folder, name)])
    return join(folder, name)
  }
  const bundle = ['-export', '-in', certFile, '-inkey', keyFile, '-certfile', ca]
  return {
    config: [
      `security.protocol=${listener}`,
      `ssl.ca.location=${ca}`,
      `ssl.certificate.location=${certFile}`,
      `ssl.key.location=${keyFile}`,
      `ssl.key.password=${PASSWORD}`,
      ...(listener === 'sasl_ssl'
        ? ['sasl.mechanism=SCRAM-SHA-512', `sasl.username=${USER}`, `sasl.password=${PASSWORD}`]
        : []),
    ],
    env: {
      SSL_password: PASSWORD,
      ...{ SSL_all_cas_pem: ca, SSL_pub_pem: certFile, SSL_priv_pem: keyFile },
      SSL_ca_der: await openssl('ca.der', 'x509', '-in', ca, '-outform', 'DER'),
      SSL_pub_der: await openssl('client.der', 'x509', '-in', certFile, '-outform', 'DER'),
      SSL_pkcs: await openssl('client.p12', 'pkcs12', ...bundle, '-passout', `pass:${PASSWORD}`),
    },
  }
}
