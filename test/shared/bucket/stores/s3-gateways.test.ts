/**
 * Goal: no answer of a gateway or of STS passes for one of S3; each is a failure that is retried.
 * Method: every kind of call against a mock that answers as they do.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isRetryable } from '../../../../src/shared/bucket/retry.ts'
import { S3ObjectStore } from '../../../../src/shared/bucket/stores/s3/s3-object-store.ts'
import { failure, type MockAnswer, MockS3, xml } from '../../../s3/mock-s3.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const BODY = Buffer.from('bytes')
const PAGE = '<html><body>no route</body></html>'
const CALLS: Record<string, (store: S3ObjectStore) => Promise<unknown>> = {
  get: store => store.get('k'),
  range: store => store.get('k', { offset: 1, length: 2 }),
  head: store => store.head('k'),
  list: store => store.list(''),
  delete: store => store.delete(['k']),
  deleteMany: store => store.delete(['k', 'l']),
  create: store => store.put('k', BODY, { ifNoneMatch: true }),
  replace: store => store.put('k', BODY, { ifMatch: 'version' }),
}

async function connect(t: TestContext, findsCredentials = false) {
  const mock = await MockS3.listen()
  const { credentials, ...bare } = mock.options
  const store = new S3ObjectStore({ ...mock.location, ...(findsCredentials && { options: bare }) })
  t.after(() => Promise.all([store.close(), mock.close()]))
  return { mock, store }
}

async function expectRetries(store: S3ObjectStore, what: string): Promise<void> {
  for (const [name, call] of Object.entries(CALLS)) {
    await assert.rejects(call(store), isRetryable, `${name} after ${what}`)
  }
}

test("a gateway's answer is a failure that may pass, whatever its status", async t => {
  const { mock, store } = await connect(t)
  const answers: MockAnswer[] = [
    { status: 404 },
    { status: 404, body: '{"message":"no Route matched with those values"}' },
    failure(404, 'NotFound'),
    ...[200, 302, 403, 404, 412, 416].map(status => ({ status, body: PAGE })),
  ]
  for (const answer of answers) {
    mock.quirks.answer = () => answer
    await expectRetries(store, JSON.stringify(answer))
  }
})

test('a 404 to HEAD or a bare 416 counts only when S3 confirms it', async t => {
  const { mock, store } = await connect(t)
  await store.put('k', BODY)
  mock.quirks.answer = ({ operation }) => (operation === 'head' ? { status: 404 } : undefined)
  await assert.rejects(store.head('k'), isRetryable)
  assert.equal(await store.head('absent'), null)
  mock.quirks.answer = ({ operation }) => (operation === 'get' ? { status: 416 } : undefined)
  await assert.rejects(store.get('k', { offset: 4 }), isRetryable)
  assert.equal((await store.get('k', { offset: 5 }))?.length, 0)
  mock.quirks.answer = () => failure(404, 'NoSuchBucket')
  await assert.rejects(store.head('k'), /NoSuchBucket/)
})

test("a gateway's 404 neither ends a conditional upload in parts nor aborts one", async t => {
  const { mock, store } = await connect(t)
  const upload =
    '<Upload><Key>k</Key><UploadId>u</UploadId><Initiated>2020-01-01T00:00:00Z</Initiated></Upload>'
  mock.quirks.answer = ({ operation }) => {
    if (operation === 'listUploads') return xml('ListMultipartUploadsResult', upload)
    return operation === 'complete' || operation === 'abort' ? { status: 404 } : undefined
  }
  const large = new Uint8Array(16 * 1024 * 1024 + 1)
  await assert.rejects(store.put('k', large, { ifMatch: 'version' }), isRetryable)
  await assert.rejects(store.abortUploads('', { before: Date.now() }), /404/)
})

test('an error of STS is a failure that may pass, and names its source', async t => {
  const sts = await MockS3.listen()
  const directory = await temporaryDirectory()
  const variables = {
    AWS_ENDPOINT_URL_STS: sts.endpoint,
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/test',
    AWS_WEB_IDENTITY_TOKEN_FILE: join(directory, 'token'),
  }
  await writeFile(variables.AWS_WEB_IDENTITY_TOKEN_FILE, 'dummy')
  Object.assign(process.env, variables)
  t.after(async () => {
    for (const name of Object.keys(variables)) delete process.env[name]
    await Promise.all([sts.close(), rm(directory, { recursive: true })])
  })
  const { mock, store } = await connect(t, true)
  const errorOf = (status: number, code: string): MockAnswer => ({
    status,
    body: `<ErrorResponse><Error><Code>${code}</Code></Error></ErrorResponse>`,
  })
  const answers = [{ status: 404 }, { status: 412 }, { status: 416 }, errorOf(404, 'NoSuchKey')]
  for (const answer of [...answers, errorOf(400, 'IDPCommunicationError')]) {
    sts.quirks.answer = () => answer
    await expectRetries(store, JSON.stringify(answer))
  }
  await assert.rejects(store.get('k'), /service for credentials says 400 IDPCommunicationError/)
  assert.equal(mock.calls.length, 0)
})

test('a listing keeps its place when a request fails among empty pages', async t => {
  const { mock, store } = await connect(t)
  mock.quirks.answer = ({ query }) => {
    if (mock.calls.length === 3) return failure(503, 'SlowDown')
    const page = Number(query.get('continuation-token')) + 1
    const more = `<IsTruncated>true</IsTruncated><NextContinuationToken>${page}</NextContinuationToken>`
    return page < 5 ? xml('ListBucketResult', more) : undefined
  }
  assert.deepEqual(await store.list(''), { objects: [], next: null })
  assert.equal(mock.calls.length, 6)
})
