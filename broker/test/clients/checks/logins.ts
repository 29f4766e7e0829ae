/**
 * Goal: each client logs in by each mechanism, with and without TLS, and by its certificate.
 * Method: it writes a message by such a listener and reads it back. The broker has no other.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { Broker } from '../../../src/index.ts'
import { CERTIFICATES } from '../../logins/certificates.ts'
import { MECHANISMS, sasl } from '../../logins/support.ts'
import { Scrape } from '../../metrics/scrape.ts'
import { LOGINS, type Login } from '../../support/login.ts'
import type { Client } from '../client.ts'
import { skipOf } from '../clients.ts'

const { caFile, broker: tls, client: own } = CERTIFICATES
const [USER, PASSWORD] = ['alice', 'tea for 2!']

const WAYS: readonly (readonly [listener: string, login: Login])[] = [
  ['SSL', { caFile, ...own }],
  ...MECHANISMS.flatMap(mechanism => {
    const login = { sasl: sasl(mechanism, USER, PASSWORD) }
    return [['SASL_PLAINTEXT', login] as const, ['SASL_SSL', { ...login, caFile }] as const]
  }),
]

export function testLogins(clients: readonly Client[]): void {
  describe('logins', () => {
    let broker: Broker
    before(async () => {
      broker = await Broker.start({
        listeners: [{ tls: { ...tls, caFile } }, { sasl: MECHANISMS }, { tls, sasl: MECHANISMS }],
        users: { [USER]: PASSWORD },
      })
    })
    after(async () => {
      LOGINS.clear()
      await broker.close()
    })
    let topics = 0
    for (const client of clients) {
      for (const [listener, login] of WAYS) {
        const name = `${client.name}: ${listener}, ${login.sasl?.mechanism ?? 'its certificate'}`
        test(name, { skip: skipOf(client) }, async () => {
          const [address, topic] = [broker.addressOf(listener), `topic-${topics++}`]
          const failures = async (): Promise<number> =>
            (await Scrape.of(broker)).sum('failed_logins_total', { reason: 'credentials' })
          const failedBefore = await failures()
          LOGINS.set(address, login)
          await broker.produce(topic, [{ value: 'first' }])
          await client.produce(address, topic, [{ key: null, value: name, headers: {} }])
          const values = (await client.consume(address, topic, 2)).map(({ value }) => value)
          assert.deepEqual(values, ['first', name])
          assert.equal(await failures(), failedBefore)
        })
      }
    }
  })
}
