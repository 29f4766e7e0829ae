/** The cases of config-values.test.ts, for releases from 0.5.0 on. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { brokerForm } from '../../broker/src/options/broker-options.ts'
import { ConfigFile } from '../../src/main/config/config-file.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { COMMITS, checkoutOf, type Version } from './release-builds.ts'
import { brokerFields, configWith } from './surface/config-fields.ts'

const READER = 'dist/main/config/config-file.js'
const BROKER_OPTIONS = 'broker/dist/options/broker-options.js'
const VALUES = [
  '007',
  '"8"',
  '1.250',
  '15m',
  '2 MiB',
  'yes',
  'true',
  '" wait "',
  'a$held',
  'file:a',
]
/** Fields whose names the user chooses. */
const NAMED = [
  ...['users.alice', 'users.alice.passwordFile', 'topics.0.records.0.headers.retryMs'],
  ...['topicDefaults.retention/ms', 'topics.0.configs.segment/bytes', 'topicDefaults.preallocate'],
  ...['oauth.audience.0', 'acls.superUsers.0', 'listeners.0.sasl.0'],
]

export function testConfigValues(versions: readonly Version[]): void {
  for (const version of versions) {
    test(`the values of ${version} keep their meaning`, async t => {
      const checkout = await checkoutOf(COMMITS[version])
      if (checkout === undefined) return t.skip('the git history is missing')
      const old = await import(pathToFileURL(join(checkout, READER)).href)
      const options = await import(pathToFileURL(join(checkout, BROKER_OPTIONS)).href)
      const ofBroker = version === '0.5.0' ? { isBroker: true } : { broker: options.brokerForm() }
      const directory = await temporaryDirectory()
      t.after(() => rm(directory, { recursive: true }))
      process.env.held = '-variable'
      for (const name of ['yes', 'a-variable']) writeFileSync(join(directory, name), 'x'.repeat(32))
      const [path, broker] = [join(directory, 'broker.yaml'), brokerForm()]
      const changed = []
      let compared = 0
      // Nothing reads the value of `expiration`.
      for (const field of [...brokerFields(version), ...NAMED].filter(
        one => !/expiration/.test(one),
      )) {
        for (const value of VALUES) {
          writeFileSync(path, configWith(field, value))
          const before = attempt(() => new old.ConfigFile(path, ofBroker).broker())
          if (before instanceof Error) continue
          compared++
          const present = attempt(() => new ConfigFile(path, { broker }).broker())
          if (!isDeepStrictEqual(present, before)) changed.push(field)
        }
      }
      assert.ok(compared > 1000, `${compared} values`)
      // The reader of 0.5.0 passed words on to this option, whose check then rejected them all.
      assert.deepEqual(
        new Set(changed),
        new Set(version === '0.5.0' ? ['transactionTimeoutMsMax'] : []),
      )
    })
  }
}

function attempt(read: () => unknown): unknown {
  try {
    return read()
  } catch (error) {
    return error
  }
}
