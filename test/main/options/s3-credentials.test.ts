/** Goal: `s3.credentials` takes the objects of the AWS SDK, and still refuses a person's slips. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListObjectsV2Command, S3Client } from '@aws-sdk/client-s3'
import type { S3Options } from '../../../src/index.ts'
import { checkS3Options } from '../../../src/main/options/store-options.ts'
import { MockS3 } from '../../s3/mock-s3.ts'

const KEYS = { accessKeyId: 'dummy', secretAccessKey: 'dummy' }
const read = (credentials: unknown): unknown => checkS3Options({ credentials }, 's3').credentials

test('settings that a client of the SDK has used are taken, and so are its credentials', async t => {
  const mock = await MockS3.listen()
  const settings = { ...mock.options, region: 'us-east-1' }
  const client = new S3Client(settings)
  t.after(() => {
    client.destroy()
    return mock.close()
  })
  await client.send(new ListObjectsV2Command({ Bucket: 'bucket' }))
  assert.deepEqual(checkS3Options(settings, 's3'), { ...settings, credentials: KEYS })
  const typed: S3Options = { credentials: await client.config.credentials() }
  assert.deepEqual(read(typed.credentials), KEYS)
})

test('the other fields of providers are left out', () => {
  const temporary = { ...KEYS, sessionToken: 'token' }
  const others = { expiration: new Date(), accountId: '1', credentialScope: 'eu-west-1' }
  assert.deepEqual(read({ ...temporary, ...others }), temporary)
  assert.deepEqual(read({ ...KEYS, $source: {}, ofALaterSdk: 1 }), KEYS)
  assert.deepEqual(read({ ...KEYS, sessionToken: '' }), KEYS)
  class Credentials {
    readonly expired = false
    readonly accessKeyId = 'dummy'
    get secretAccessKey(): string {
      return 'dummy'
    }
  }
  assert.deepEqual(read(new Credentials()), KEYS)
})

test('a slip is refused with advice', () => {
  assert.throws(() => read({ ...KEYS, sesionToken: 'x' }), { message: /mean sessionToken\?/ })
  assert.throws(() => read(Promise.resolve(KEYS)), { message: /accessKeyId must be/ })
})
