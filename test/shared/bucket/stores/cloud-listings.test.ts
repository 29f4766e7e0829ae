/**
 * Goal: a listing is whole and costs linear work, also if the service ignores where it is to begin.
 * Method: a client that knows only markers, as Azure's SDK 12.29; the listed names are counted.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keysBelow } from '../../../../src/shared/bucket/object-tasks.ts'
import {
  type CloudClient,
  type ListedPage,
  type ListQuery,
  ServiceError,
} from '../../../../src/shared/bucket/stores/cloud/cloud-client.ts'
import { CloudObjectStore } from '../../../../src/shared/bucket/stores/cloud/cloud-object-store.ts'

class Container {
  keys: string[] = Array.from({ length: 20_000 }, (_, i) => `k${100_000 + i}`)
  requests = 0
  names = 0
  statusOf: (query: ListQuery) => number | undefined = () => undefined
  readonly store: CloudObjectStore = new CloudObjectStore(
    { scheme: 'azblob://', bucket: 'b', prefix: '' },
    async () => ({ list: async (query: ListQuery) => this.#list(query) }) as unknown as CloudClient,
    60_000,
  )

  #list(query: ListQuery): ListedPage {
    this.requests++
    const status = this.statusOf(query)
    if (status !== undefined) throw new ServiceError(status, 'TheCode', '')
    const rest = this.keys.filter(key => key >= (query.token ?? ''))
    const keys = rest.slice(0, query.limit)
    this.names += keys.length
    const objects = keys.map(key => ({ key, sizeBytes: 0, modifiedAt: 0 }))
    return { objects, token: rest.at(query.limit) }
  }
}

test('each name is listed at most twice', async () => {
  const container = new Container()
  const keys = await keysBelow(container.store, '', undefined, { deadlineMs: 60_000 })
  assert.deepEqual(keys, container.keys)
  assert.ok(container.names <= 2 * keys.length + 2, `${container.names} names`)
})

test('a failure among the skipped pages repeats one request', async () => {
  const container = new Container()
  container.statusOf = () => (container.requests === 5 ? 503 : undefined)
  const { objects } = await container.store.list('', { after: 'k109500', limit: 1 })
  assert.deepEqual([objects[0].key, container.requests], ['k109501', 12])
})

test('a kept marker hides no new object, and one that is refused is dropped', async () => {
  const container = new Container()
  const { next } = await container.store.list('', { after: 'k102500' })
  const after = next ?? assert.fail('there are more pages')
  container.keys = [...container.keys, `${after}-new`].sort()
  const first = async () => (await container.store.list('', { after })).objects[0].key
  assert.equal(await first(), `${after}-new`)
  container.requests = 0
  container.statusOf = () => (container.requests === 1 ? 400 : undefined)
  assert.equal(await first(), `${after}-new`)
})
