/**
 * Goal: an object that cannot be deleted stops no other, and the result names exactly those that
 * stay. Method: stores that fail for some keys; the requests are counted.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { deleteKeys } from '../../../src/shared/bucket/delete-keys.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { runObjectTask } from '../../../src/shared/bucket/object-tasks.ts'
import type { RetryOptions } from '../../../src/shared/bucket/retry.ts'
import {
  type CloudClient,
  ServiceError,
} from '../../../src/shared/bucket/stores/cloud/cloud-client.ts'
import { CloudObjectStore } from '../../../src/shared/bucket/stores/cloud/cloud-object-store.ts'
import { S3ObjectStore } from '../../../src/shared/bucket/stores/s3/s3-object-store.ts'
import { failure, MockS3, xml } from '../../s3/mock-s3.ts'

const RETRY: RetryOptions = { deadlineMs: 60_000, attemptsMax: 8, baseDelayMs: 0 }
const KEYS = Array.from({ length: 100 }, (_, i) => `k${100 + i}`)

/** Objects, and what the service says to the delete of one. */
class Service {
  readonly objects: Set<string> = new Set(KEYS)
  deletes = 0
  statusOf: (key: string) => 403 | 503 | undefined = () => undefined

  delete(key: string): 403 | 503 | undefined {
    this.deletes++
    const status = this.statusOf(key)
    if (status === undefined) this.objects.delete(key)
    return status
  }
}

const CODES = { 403: 'AccessDenied', 503: 'SlowDown' }

async function s3(t: TestContext, service: Service, hasBatches: boolean): Promise<ObjectStore> {
  const mock = await MockS3.listen({
    answer({ operation, key, body }) {
      if (operation === 'delete') {
        const status = service.delete(key)
        return status && failure(status, CODES[status])
      }
      if (!hasBatches) return { status: 405, body: '<html>no POST</html>' }
      const errors = [...String(body).matchAll(/<Key>(.*?)<\/Key>/g)].map(([, one]) => {
        const status = service.delete(one)
        return status ? `<Error><Key>${one}</Key><Code>${CODES[status]}</Code></Error>` : ''
      })
      return xml('DeleteResult', errors.join(''))
    },
  })
  const store = new S3ObjectStore(mock.location)
  t.after(() => Promise.all([store.close(), mock.close()]))
  return store
}

function cloud(service: Service): ObjectStore {
  const client: Partial<CloudClient> = {
    async delete(key) {
      const status = service.delete(key)
      if (status !== undefined) throw new ServiceError(status, CODES[status], '')
      return 'deleted'
    },
  }
  const place = { scheme: 'gs://', bucket: 'b', prefix: '' }
  return new CloudObjectStore(place, async () => client as CloudClient, 60_000)
}

/** It stops at the first failure, and does not name the key. */
function own(service: Service): ObjectStore {
  const store: Partial<ObjectStore> = {
    async delete(keys) {
      for (const key of keys) {
        const status = service.delete(key)
        if (status === undefined) continue
        const details = { isRefusal: status === 403 }
        throw new MetastoreError('UNAVAILABLE', CODES[status], { details })
      }
    },
  }
  return store as ObjectStore
}

type Make = (t: TestContext, service: Service) => ObjectStore | Promise<ObjectStore>
const STORES: Record<string, Make> = {
  'Google and Azure': (_, service) => cloud(service),
  S3: (t, service) => s3(t, service, true),
  'S3 without DeleteObjects': (t, service) => s3(t, service, false),
  "the caller's store": (_, service) => own(service),
}

for (const [name, make] of Object.entries(STORES)) {
  for (const status of [403, 503] as const) {
    test(`${name}: keys that always meet ${status} stay, and no other`, async t => {
      const service = new Service()
      const stuck = [KEYS[0], KEYS[1], KEYS[57]]
      service.statusOf = key => (stuck.includes(key) ? status : undefined)
      const undeleted = await deleteKeys(await make(t, service), KEYS, RETRY)
      assert.deepEqual([...service.objects], stuck)
      assert.deepEqual(undeleted?.keys.sort(), stuck)
      assert.match(String(undeleted?.error), new RegExp(CODES[status]))
    })
  }

  if (name === "the caller's store") continue
  test(`${name}: the task remove repeats only the keys that have failed`, async t => {
    const service = new Service()
    service.statusOf = () => (service.deletes % 10 === 0 ? 503 : undefined)
    await runObjectTask({ type: 'remove', keys: KEYS }, await make(t, service), RETRY)
    assert.deepEqual([service.objects.size, service.deletes], [0, 111])
  })
}

test('a service that is away gets a few requests an attempt, and all keys stay', async () => {
  const service = new Service()
  service.statusOf = () => 503
  assert.deepEqual((await deleteKeys(cloud(service), KEYS, RETRY))?.keys.sort(), KEYS)
  assert.equal(service.deletes, 8 * 8)
})

test('many keys in a row that always fail do not hide those behind them', async () => {
  const service = new Service()
  service.statusOf = key => (key < KEYS[20] ? 503 : undefined)
  await assert.rejects(runObjectTask({ type: 'remove', keys: KEYS }, cloud(service), RETRY), /503/)
  assert.deepEqual([...service.objects], KEYS.slice(0, 20))
})
