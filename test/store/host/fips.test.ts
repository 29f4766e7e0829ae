/**
 * Goal: where OpenSSL refuses what a secret needs, the error names the way out.
 * @slow
 */
import { test } from 'node:test'
import { runHost } from './host-process.ts'

test('without scrypt, as in FIPS mode, a secret is refused in favour of cluster.tls', async () => {
  await runHost(`
    const { default: openSsl } = await import('node:crypto')
    openSsl.scrypt = () => {
      throw new Error('digital envelope routines::unsupported')
    }
    ;(await import('node:module')).syncBuiltinESMExports()
    const { Sockets } = await import('${import.meta.resolve('../../../src/main/net/sockets.js')}')
    await assert.rejects(Sockets.open({ clusterId: tp.topicId, secret: 's'.repeat(32) }), {
      code: 'INVALID_REQUEST',
      message: /FIPS mode: use cluster.tls .*unsupported/,
    })`)
})
